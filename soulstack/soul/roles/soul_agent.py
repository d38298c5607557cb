# SPDX-License-Identifier: AGPL-3.0-or-later
"""The connection to the agent. events.ts declares the JSON lines in and out."""

import json
import os
import signal
import sys


class Agent:
    """Takes over standard input and output, so that neither Ansible nor a program can use them."""

    def __init__(self):
        self.input = os.fdopen(os.dup(0), "rb")
        self.output = os.fdopen(os.dup(1), "wb")
        self.group = os.getpgrp()
        null = os.open(os.devnull, os.O_RDWR)
        os.dup2(null, 0)
        os.dup2(null, 1)

    def send(self, kind, **fields):
        try:
            self.output.write(json.dumps(dict(fields, kind=kind), default=str).encode() + b"\n")
            self.output.flush()
        except BrokenPipeError:
            self.stop_play()

    def receive(self):
        line = self.input.readline()
        if not line:
            self.stop_play()
        return json.loads(line)

    def ask(self, kind, **fields):
        """Returns the agent's answer, or raises its refusal."""
        from ansible.errors import AnsibleError

        self.send(kind, **fields)
        answer = self.receive()
        if "refusal" in answer:
            raise AnsibleError(answer["refusal"])
        return answer

    def stop_play(self):
        """The agent has ended, so nobody would learn of further changes."""
        os.killpg(self.group, signal.SIGTERM)
        # The first process must still remove its folder.
        if os.getpid() == self.group:
            sys.exit(1)
        os._exit(1)


agent = Agent()
# Every process has the settings that all plays share. The process of a play adds its request.
request = {}
