# SPDX-License-Identifier: AGPL-3.0-or-later
"""Runs roles with ansible-playbook on this host, one for each request of the agent.

The first process imports Ansible once, and never reads a request. Each play is a fork of it, so that
no variable, plug-in or secret reaches the next role. The variables and Ansible's rendered templates
are in a private folder in shared memory, which the first process removes however the play ends.
"""

import atexit
import getpass
import json
import os
import shutil
import signal
import sys
import tempfile
import traceback
import warnings

import soul_differences
import soul_modules
import soul_play
import soul_startup
import soul_tasks
from soul_agent import agent, request

SHARED_MEMORY = "/dev/shm"
MAX_ERROR_BYTES = 1 << 16


def read_session_environment():
    """Returns the environment of modules. A package, such as PostgreSQL, would adopt Ansible's locale."""
    user = getpass.getuser()
    environment = dict(os.environ, USER=user, LOGNAME=user)
    del environment["LC_ALL"]
    return dict(environment, **request["locale"])


def run_play(folder, environment, fault):
    request.update(agent.receive())
    if fault:
        agent.send("use", use={"kind": "python", "fault": fault})
        if "refusal" in agent.receive():
            sys.exit(1)
        soul_startup.import_ansible()
    from ansible import constants
    from ansible.cli.playbook import main

    os.environ.clear()
    os.environ.update(environment)
    os.makedirs(constants.DEFAULT_LOCAL_TMP, mode=0o700, exist_ok=True)
    # The role may have lost a pending handler.
    constants.ERROR_ON_MISSING_HANDLER = not request["hasEarlierWork"]
    arguments = soul_play.write_play(request, folder)
    soul_play.limit_to_this_host(request)
    soul_modules.watch_modules()
    soul_tasks.watch_actions()
    main(arguments)


def exit_after(work):
    """Ends this process without freeing Ansible's objects one by one, which takes longer than a task."""
    code = 1
    try:
        work()
        code = 0
    except SystemExit as ending:
        if isinstance(ending.code, str):
            print(ending.code, file=sys.stderr)
        code = 1 if ending.code else 0
    except BaseException:
        traceback.print_exc()
    finally:
        atexit._run_exitfuncs()
        sys.stderr.flush()
        os._exit(code)


def fork_play(folder, environment, fault):
    """Returns whether the play has succeeded, and the end of Ansible's own messages."""
    with tempfile.TemporaryFile(dir=request["folder"]) as errors:
        pid = os.fork()
        if pid == 0:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            os.dup2(errors.fileno(), 2)
            exit_after(lambda: run_play(folder, environment, fault))
        status = os.waitpid(pid, 0)[1]
        errors.seek(max(0, errors.seek(0, os.SEEK_END) - MAX_ERROR_BYTES))
        return status == 0, errors.read().decode("utf-8", "replace")


def serve(folder):
    environment = read_session_environment()
    soul_modules.start_server(environment)
    plugins = {"callback": soul_tasks.CALLBACK_PLUGIN, "filter": soul_differences.FILTER_PLUGIN}
    os.environ["ANSIBLE_CONFIG"] = soul_play.write_configuration(request, folder, plugins)
    sys.path[0] = request["core"]
    # The warnings of libraries would hide the cause of a failure.
    warnings.simplefilter("ignore")
    fault = soul_play.find_python_fault(request["core"])
    if not fault:
        soul_startup.import_ansible()
    # An empty line announces a request.
    while os.read(agent.input.fileno(), 1):
        is_success, stderr = fork_play(folder + "/play", environment, fault)
        for each in folder + "/play", request["project"]:
            shutil.rmtree(each, ignore_errors=True)
        agent.send("exit", isSuccess=is_success, stderr=stderr)


def main():
    # Unlike an ignored signal, a handler is not inherited by programs.
    signal.signal(signal.SIGTERM, lambda *_: None)
    request.update(json.loads(sys.argv.pop()))
    parent = SHARED_MEMORY if os.access(SHARED_MEMORY, os.W_OK) else os.path.dirname(request["project"])
    request["folder"] = tempfile.mkdtemp(prefix="soul-role-", dir=parent)
    try:
        serve(request["folder"])
    finally:
        shutil.rmtree(request["folder"], ignore_errors=True)


exit_after(main)
