# SPDX-License-Identifier: AGPL-3.0-or-later
"""Asks the agent before each task of a play, and reports the task's result."""

import hashlib
import json
import os

import soul_differences
import soul_modules
import soul_play
from soul_agent import agent, request

HIDDEN = 'Hidden by "no_log"'
NAMING_ARGUMENTS = ("path", "dest", "name", "unit", "url")
COMMAND_ARGUMENTS = ("_raw_params", "cmd", "argv")
MAX_TEXT_LENGTH = 1 << 16
MAX_DIFF_LENGTH = 1 << 20

CALLBACK_PLUGIN = """
from soul_tasks import Reporter
from ansible.plugins.callback import CallbackBase

class CallbackModule(Reporter, CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "soul"
"""


def list_of(value):
    if isinstance(value, (list, tuple)):
        return list(value)
    return [value] if value else []


def text_of(value):
    """Shortens a text only at a line end, because a part of a secret would not be masked."""
    text = value if isinstance(value, str) else json.dumps(value, default=str, ensure_ascii=False)
    if len(text) > MAX_TEXT_LENGTH:
        text = "[...]\n" + text[-MAX_TEXT_LENGTH:].partition("\n")[2]
    return text.encode("utf-8", "replace").decode()


def is_handler(task):
    from ansible.playbook.handler import Handler

    return task is not None and (isinstance(task, Handler) or is_handler(task._parent))


def runs_once(task):
    """The tasks of a dynamic include do not inherit run_once, but only the first host includes them."""
    parent = task._parent
    while parent is not None and (getattr(parent, "statically_loaded", True) or parent.run_once is not True):
        parent = parent._parent
    return bool(task.run_once) or parent is not None


def name_of(task):
    name = text_of(task.name or task.action)
    return "handler " + name if is_handler(task) else name


def hash_of(*values):
    return hashlib.sha256(json.dumps(values, default=str).encode()).hexdigest()[:10]


def identify(task):
    """Uses the source text, which neither other variables nor a moved line change."""
    from ansible.playbook.task import Task

    hashes, changed_when = [], task.changed_when
    while task is not None:
        source = getattr(task, "_ds", None)
        if isinstance(task, Task) and isinstance(source, dict):
            file = task.get_path().rpartition(":")[0].replace(request["project"], "")
            hashes.append(hash_of(file, source.get("name") or source))
        task = task._parent
    is_read_only = changed_when is False or [str(each).lower() for each in list_of(changed_when)] == ["false"]
    return {"task": hashes[0] if hashes else "", "includes": hashes[1:], "isReadOnly": is_read_only}


def subject_of(task):
    """A short secret in a command could be guessed from its hash."""
    commands = [task.args[key] for key in COMMAND_ARGUMENTS if key in task.args]
    if task.no_log or commands and request["hasSecret"]:
        return "?"
    values = commands or [task.args[key] for key in NAMING_ARGUMENTS if key in task.args]
    return hash_of(values, task.args.get("chdir")) if values else ""


def error_of(fields):
    if "censored" in fields:
        fields = {"msg": HIDDEN}
    # A condition that cannot be evaluated leaves its error in place of its result.
    causes = [fields.get(key) for key in ("changed_when_result", "failed_when_result", "msg", "reason")]
    cause = next((each for each in causes if each and each is not True), None)
    usual = '"failed_when" is true' if fields.get("failed_when_result") else "The task failed"
    return {
        "message": text_of(cause or usual),
        "stdout": text_of(fields.get("stdout") or ""),
        "stderr": text_of(fields.get("stderr") or fields.get("module_stderr") or ""),
    }


def output_of(task, fields):
    if "censored" in fields:
        return HIDDEN
    return text_of(fields.get("msg", fields.get(task.args.get("var"), "")))


class Reporter:
    """The methods of the callback plug-in. Ansible has already censored the results of no_log."""

    def report(self, result, status):
        is_public = hasattr(result, "result")
        task, fields = (result.task, result.result) if is_public else (result._task, result._result)
        items = [each for each in list_of(fields.get("results")) if isinstance(each, dict)]
        details = {}
        if status == "failed":
            details["error"] = error_of(next((each for each in items if each.get("failed")), fields))
        if status == "ok" and task.action.split(".")[-1] == "debug":
            details["output"] = "\n".join(output_of(task, each) for each in items or [fields])
        warnings = [] if "censored" in fields else list_of(fields.get("warnings"))
        agent.send(
            "result",
            name=name_of(task),
            place=task.get_path().replace(request["project"] + "/", ""),
            action=task.action,
            status=status,
            isChanged=bool(fields.get("changed")),
            isHandler=is_handler(task),
            warnings=[text_of(each) for each in warnings],
            **identify(task),
            **details,
        )

    def v2_runner_on_ok(self, result):
        self.report(result, "ok")

    def v2_runner_on_skipped(self, result):
        self.report(result, "skipped")

    def v2_runner_on_failed(self, result, ignore_errors=False):
        self.report(result, "ignored" if ignore_errors else "failed")

    def v2_runner_on_unreachable(self, result):
        self.report(result, "failed")

    def v2_playbook_on_handler_task_start(self, task):
        names = [task.name, task.get_name(), task.get_name(include_role_fqcn=False)]
        agent.send("handler", names=names + list_of(getattr(task, "listen", None)))

    def v2_playbook_on_stats(self, stats):
        agent.send("end")


def mode_of(path):
    try:
        return os.stat(path).st_mode
    except FileNotFoundError:
        return 0o777
    except (OSError, ValueError):
        return 0


def wanted_mode_of(task):
    """A symbolic mode counts as private."""
    mode = task.args.get("mode")
    try:
        return mode if isinstance(mode, int) else int(mode or "777", 8)
    except (TypeError, ValueError):
        return 0


def with_diffs(task, run):
    """Reports the changes of a file with its permissions, by which the agent withholds them."""
    path = task.args.get("dest") or task.args.get("path")
    if task.no_log or task.diff is False or not isinstance(path, str):
        return run
    path = os.path.expanduser(path)

    def run_and_report(*args, **kwargs):
        is_known_file = os.path.isabs(path) and not os.path.isdir(path)
        mode = mode_of(path) & wanted_mode_of(task) if is_known_file else 0
        result = run(*args, **kwargs)
        for diff in list_of(result.get("diff")) if result.get("changed") else []:
            texts = [diff.get("before"), diff.get("after")] if isinstance(diff, dict) else [None]
            texts = [each.decode("utf-8", "replace") if isinstance(each, bytes) else each for each in texts]
            are_texts = all(isinstance(each, str) and len(each) <= MAX_DIFF_LENGTH for each in texts)
            if are_texts and texts[0] != texts[1]:
                agent.send("diff", path=path, before=texts[0], after=texts[1], mode=mode & mode_of(path))
        return result

    return run_and_report


def ask_agent(action):
    task = action._task
    if task.name == soul_play.NOTIFY_PENDING:
        task.notify = agent.ask("pending")["notify"]
        return {"isChanged": bool(task.notify)}
    is_local = task.connection == "local" and request["play"]["circumstances"]["connection"] != "local"
    use = {
        "kind": "task",
        "action": task.action,
        "delegate": task.delegate_to or ("localhost" if is_local else None),
        "runsOnce": runs_once(task),
        "throttle": task.throttle or 0,
        "isUnprivileged": action._connection.become is None and os.getuid() == 0,
    }
    return agent.ask(
        "start",
        name=name_of(task),
        use=use,
        params=list(task.args),
        notify=list_of(task.notify),
        isHandler=is_handler(task),
        group=os.getpgrp(),
        subject=subject_of(task),
        **identify(task),
    )


def as_changed(run):
    return lambda *args, **kwargs: dict(run(*args, **kwargs), changed=True)


def watch_actions():
    """A callback cannot refuse a task, and is called before its conditions and templates."""
    from ansible.plugins.action import ActionBase

    initialize, check_action = ActionBase.__init__, soul_differences.watch()

    def initialize_and_ask(action, *args, **kwargs):
        initialize(action, *args, **kwargs)
        check_action(action._task)
        # A cancellation must spare the daemons that earlier tasks have started.
        if os.getpgrp() != os.getpid():
            os.setpgid(0, 0)
        answer = ask_agent(action)
        soul_modules.use_login(action, action._templar.available_variables)
        # This action passes its work on to a second one, copy.
        if not type(action).__module__.endswith(".template"):
            action.run = with_diffs(action._task, action.run)
        if answer.get("isChanged"):
            action.run = as_changed(action.run)

    ActionBase.__init__ = initialize_and_ask
