"""An act is a function of the deployment. It may also take a `node`, and then one of its `words`."""

import inspect
from typing import Callable, NamedTuple

ACTS = {}


class Act(NamedTuple):
    play: Callable
    needs: tuple  # conditions on the story
    words: tuple
    weight: int  # how often it is drawn; 0: only in stories that are written by hand

    def __str__(self):
        line = " ".join(filter(None, [self.play.__name__, self.takes_node() and "NODE", "|".join(self.words)]))
        needs = [need.__doc__ or need.__name__.replace("_", " ") for need in self.needs]
        line += f"  ({', '.join(needs)})" if needs else ""
        return f"{line}\n    {self.play.__doc__}" if self.play.__doc__ else line

    def takes_node(self):
        return "node" in inspect.signature(self.play).parameters

    def fits(self, story):
        return all(need(story) for need in self.needs)

    def choices(self, story):
        """Of each word after the act's name."""
        numbers = [str(number) for number in range(len(story.nodes))]
        return [each for each in (self.takes_node() and numbers, self.words) if each]


def act(*needs, words=(), weight=1):
    def add(play):
        ACTS[play.__name__] = Act(play, needs, words, weight)
        return play
    return add


def with_backup(story):
    return story.store != "none"


def with_serve(story):
    return "serve" in story.nodes


def with_vfs(story):
    return "vfs" in story.nodes


def with_own_files(story):
    return story.files == "own"


def with_confirmation(story):
    return story.durability != "async"


def without_quorum(story):
    return story.durability not in ("quorum", "response")


def with_standby_level(story):
    return story.durability == "standby-or-backup"


def with_forwarding(story):
    return story.writes == "forward"


def with_chosen_files(story):
    return story.files == "chosen"


def with_changes(story):
    return story.changes == "on"


def with_regions(story):
    return story.regions == "on"


def with_uploads(story):
    return story.uploads != "none"


def without_uploads(story):
    return story.uploads == "none"


def with_databases_apart(story):
    return story.uploads != "shared"


def with_peers(story):
    return len(story.nodes) > 1


def with_copy(story):
    return with_backup(story) or with_peers(story)


def with_lease(*kinds):
    def has_lease(story):
        return story.lease in kinds

    has_lease.__doc__ = "lease " + " or ".join(kinds)
    return has_lease


def with_key(story):
    return story.store == "encrypted"


def alone(story):
    return story.lease == "static" and not with_peers(story)
