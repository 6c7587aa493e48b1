"""Plays overlapping stories on a simulated service. Times are Unix seconds."""

import heapq
from itertools import count


class Player:
    """A story is a Python generator that acts on the world, and yields the seconds that it then waits."""

    def __init__(self, simulation, start):
        self.simulation, self.now = simulation, start
        self.diary = []
        """What has happened, as the time, the job and a text."""
        self._stories, self._story_numbers = [], count()

    def play(self, stories, observers=(), before_step=lambda: None):
        """Until all stories have ended. `observers` are stories too, but endless ones."""
        for story in (*observers, *stories):
            self.start(story)
        while len(self._stories) > len(observers):
            due, number, story = heapq.heappop(self._stories)
            if due > self.now:
                self.advance(due - self.now)
            before_step()
            if (seconds := next(story, None)) is not None:
                heapq.heappush(self._stories, (self.now + round(seconds), number, story))

    def start(self, story):
        heapq.heappush(self._stories, (self.now, next(self._story_numbers), story))

    def advance(self, seconds):
        self.simulation.advance(seconds)
        self.now += seconds

    def note(self, job, what):
        self.diary.append((self.now, job and job.name, what))
