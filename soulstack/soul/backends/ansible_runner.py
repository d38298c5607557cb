# SPDX-License-Identifier: AGPL-3.0-or-later
"""Runs Ansible modules for the agent: one JSON request a line in, one JSON reply a line out.

The shared libraries are imported once, and each module runs in a fork. The code is in a private
folder until this process ends; parameters stay in memory.
"""

import json
import os
import runpy
import shutil
import signal
import sys
import tempfile

OUTPUT_BYTES = 3 << 20


def store(root, files):
    for name, text in files.items():
        folder = root
        for part in name.split("/")[:-1]:
            folder = os.path.join(folder, part)
            if not os.path.isdir(folder):
                os.mkdir(folder)
                # A regular package takes precedence over an Ansible that the host has itself.
                open(os.path.join(folder, "__init__.py"), "w").close()
        with open(os.path.join(root, name), "w", encoding="utf-8") as file:
            file.write(text)
    sys.path_importer_cache.clear()


def tail(file):
    with file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - OUTPUT_BYTES))
        return file.read().decode("utf-8", "replace")


def serve(root):
    """Returns a request in the fork that must run it, and None at the end of the input."""
    for line in sys.stdin.buffer:
        request = json.loads(line.decode("utf-8"))
        store(root, request["files"])
        __import__("ansible.module_utils.basic")
        # A daemon that a module starts could keep a pipe open.
        out, err = tempfile.TemporaryFile(dir=root), tempfile.TemporaryFile(dir=root)
        pid = os.fork()
        if pid == 0:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(out.fileno(), 1)
            os.dup2(err.fileno(), 2)
            return request
        status = os.waitpid(pid, 0)[1]
        print(json.dumps({"status": status, "stdout": tail(out), "stderr": tail(err)}), flush=True)
    return None


def run(root, request):
    from ansible import release
    from ansible.module_utils import basic

    args = dict(request["args"], _ansible_version=release.__version__, _ansible_remote_tmp=root)
    basic._ANSIBLE_ARGS = json.dumps({"ANSIBLE_MODULE_ARGS": args}).encode()
    basic._ANSIBLE_PROFILE = "legacy"
    # A module needs these two to start itself again with another interpreter.
    names = {"_module_fqn": request["main"], "_modlib_path": root}
    runpy.run_module(request["main"], names, "__main__", alter_sys=True)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    root, request = tempfile.mkdtemp(prefix="soul-ansible-"), None
    sys.path[0] = root
    try:
        request = serve(root)
    finally:
        if request is None:
            shutil.rmtree(root, ignore_errors=True)
    if request is not None:
        run(root, request)


main()
