"""inside.py SEED STORY: the simulator's first process, which plays the story."""

import os
import sys
import threading
from pathlib import Path

import faults  # noqa: F401
import story as stories
from simulated import SimulatedDeployment

# A pool keeps its threads in a set. Their addresses depend on such things as a __pycache__.
threading.Thread.__hash__ = lambda thread: hash(thread.name)
story = stories.parse(sys.argv[2])
sys.stdout.reconfigure(line_buffering=True)
os._exit(0 if stories.play(story, SimulatedDeployment(Path.cwd(), story, int(sys.argv[1]))) else 1)
