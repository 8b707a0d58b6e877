"""inside.py SEED STORY: the simulator's first process, which plays the story."""

import os
import sys
from pathlib import Path

import faults  # noqa: F401
import story as stories
from simulated import SimulatedDeployment

story = stories.parse(sys.argv[2])
sys.stdout.reconfigure(line_buffering=True)
os._exit(0 if stories.play(story, SimulatedDeployment(Path.cwd(), story, int(sys.argv[1]))) else 1)
