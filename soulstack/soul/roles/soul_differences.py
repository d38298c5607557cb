# SPDX-License-Identifier: AGPL-3.0-or-later
"""Asks the agent before a role reads something that is different on a managed host."""

import functools
import os

FILTER_PLUGIN = """
from __main__ import agent

class FilterModule:
    def filters(self):
        return {"soul_missing": lambda name: agent.ask("use", use={"kind": "variable", "name": name})}
"""

CONTROL_NODE_LOOKUPS = ("env", "pipe", "lines", "password")


def is_below(path, folder):
    return (path + "/").startswith(folder + "/")


def watch_hostvars(ask, sid):
    from ansible.vars.hostvars import HostVarsVars

    def guard(method):
        def guarded(variables, *key):
            if variables._vars.get("inventory_hostname") != sid:
                ask("hostvar", str(key[0]) if key else "*")
            return method(variables, *key)

        return guarded

    for name in "__getitem__", "__contains__", "__iter__":
        setattr(HostVarsVars, name, guard(getattr(HostVarsVars, name)))


def watch_lookups(ask):
    from ansible.plugins.lookup import LookupBase

    initialize = LookupBase.__init__

    def initialize_and_guard(lookup, *args, **kwargs):
        initialize(lookup, *args, **kwargs)
        name, run = type(lookup).__module__.split(".")[-1], lookup.run

        def guarded(terms, *args, **kwargs):
            for term in map(str, terms):
                ask("lookup", name, term="" if name == "env" and term in os.environ else term)
            return run(terms, *args, **kwargs)

        if name in CONTROL_NODE_LOOKUPS:
            lookup.run = guarded

    LookupBase.__init__ = initialize_and_guard


def check_source(ask, request, source):
    """Asks about a path of the control node, unless the host has all of it."""
    from ansible import constants

    project, omitted = request["project"], request["play"]["omittedFiles"]
    path = os.path.normpath(str(source))
    if is_below(path, project):
        path = os.path.relpath(path, project)
        if path == "." or any(is_below(each, path) or is_below(path, each) for each in omitted):
            ask("file", "playbook_dir" if path == "." else path)
    elif not path.startswith(("/", "~")):
        return
    # A template is rendered into the temporary folder, and copied from there.
    elif not any(is_below(path, each) for each in request["collections"] + [constants.DEFAULT_LOCAL_TMP, "/dev/null"]):
        ask("file", path)


def watch_files(ask, request):
    from ansible.parsing.dataloader import DataLoader

    find = DataLoader.path_dwim_relative_stack

    def find_and_check(loader, paths, dirname, source, *args, **kwargs):
        check_source(ask, request, source)
        try:
            found = find(loader, paths, dirname, source, *args, **kwargs)
        except Exception:
            for place in "files", "":
                check_source(ask, request, os.path.join(request["project"], place, str(source)))
            raise
        check_source(ask, request, found)
        return found

    DataLoader.path_dwim_relative_stack = find_and_check


def watch(agent, request):
    """Returns a function that checks the arguments of an action."""

    @functools.lru_cache(maxsize=None)
    def ask(kind, name, **more):
        agent.ask("use", use=dict(more, kind=kind, name=name))

    def check_action(task):
        # This action passes its source to rsync, and not to Ansible's own search.
        if task.action.split(".")[-1] == "synchronize" and not task.delegate_to:
            check_source(ask, request, task.args.get("dest" if task.args.get("mode") == "pull" else "src"))

    watch_hostvars(ask, request["play"]["sid"])
    watch_lookups(ask)
    watch_files(ask, request)
    return check_action
