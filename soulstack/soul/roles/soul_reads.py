# SPDX-License-Identifier: AGPL-3.0-or-later
"""Notices when a role reads the control node, which here is the managed host.

No list names the filters, tests and actions that do so. This watches Python's own ways to read a
machine, and finds the reader on the call stack. A plug-in that uses none of them is the same
everywhere.
"""

import fnmatch
import functools
import glob
import os
import pwd
import re
import sys

from soul_agent import request

# The parts of ansible-core and Jinja that look for a role's files. The rest reads Ansible's own.
CORE_READERS = (
    # Its term decides whether it differs. Even for /dev/null, it opens a lock file.
    (re.compile(r"ansible/plugins/lookup/password\.py"), None),
    (re.compile(r"ansible/plugins/(?:filter|test)/\w+\.py"), "plugin"),
    (re.compile(r"ansible/plugins/(?:lookup/\w+|action/include_vars)\.py|jinja2/(?:loaders|utils)\.py"), "search"),
    (re.compile(r"ansible/plugins/action/\w+\.py|ansible/parsing/dataloader\.py"), "repository"),
    (re.compile(r"ansible/|jinja2/"), None),
)
# These only pass a call on.
HELPERS = re.compile(r"ansible/utils/unicode\.py")
# These functions of the data loader look for the inventory's variables, or guess what a folder is.
OWN_SEARCHES = ("find_vars_files", "_get_dir_vars_files", "_is_role")
OUTSIDE_EVENTS = {
    "subprocess.Popen": "programs",
    "os.system": "programs",
    "socket.connect": "network",
    "socket.getaddrinfo": "network",
    "socket.gethostbyname": "network",
    "socket.gethostbyaddr": "network",
    "socket.gethostname": "name",
}


def is_below(path, folder):
    return (path + "/").startswith(folder + "/")


@functools.lru_cache(maxsize=None)
def classify(file):
    """Returns what of a reader's work to check, or False for code that only serves its caller."""
    if file.startswith("<frozen importlib"):
        return None
    if is_below(file, request["core"]):
        path = file[len(request["core"]) + 1:]
        kinds = (kind for pattern, kind in CORE_READERS if pattern.match(path))
        return not HELPERS.match(path) and next(kinds, False)
    if any(is_below(file, each) for each in [request["project"]] + request["collections"]):
        if re.search(r"[/_](?:module|plugin)_utils/", file):
            return False
        # Which lookups may use the machine is decided by their names.
        return "search" if re.search(r"/(?:plugins/lookup|lookup_plugins)/", file) else "plugin"
    return None if is_below(file, os.path.dirname(__file__)) and file != __file__ else False


def call_as_plugin(function, *args, **kwargs):
    """Marks the call stack, for a filter or test that is a function of Python itself."""
    return function(*args, **kwargs)


def find_reader():
    """Returns the kind of the code that has made the current call, and its frame."""
    frame = sys._getframe(2)
    while frame is not None:
        code = frame.f_code
        kind = "plugin" if code is call_as_plugin.__code__ else classify(code.co_filename)
        if kind is not False:
            return kind, frame
        frame = frame.f_back
    return None, None


def is_called_by(frame, names):
    while frame is not None and frame.f_code.co_filename.endswith("/dataloader.py"):
        if frame.f_code.co_name in names:
            return True
        frame = frame.f_back
    return False


class ControlNode:
    """Knows which paths of the control node this host has."""

    def __init__(self, ask):
        self.ask = ask
        self.project = request["project"]
        # A name that ends with a slash is a folder whose content is not listed.
        self.omitted = {each.rstrip("/") for each in request["play"]["omittedFiles"]}
        self.parents = set()
        for path in self.omitted:
            while path:
                path = os.path.dirname(path)
                self.parents.add(path)
        libraries = [each for each in sys.path if os.path.isabs(each)]
        self.own = tuple(each + "/" for each in [request["folder"], "/dev/null"] + request["collections"] + libraries)
        self.is_globbing = False

    def create_folders(self):
        for path in self.parents:
            os.makedirs(os.path.join(self.project, path), exist_ok=True)

    def find_omitted(self, path, is_listed=False):
        """Returns a file that was not sent, at a path in the repository or, if it is listed, below it."""
        path = above = os.path.normpath(path)[len(self.project) + 1:]
        while above:
            if above in self.omitted:
                return path
            above = os.path.dirname(above)
        if is_listed and path in self.parents:
            return min(each for each in self.omitted if not path or is_below(each, path))
        return None

    def check(self, path, is_listed=False):
        """Asks about a path of the control node, unless the host has all of it."""
        if is_below(os.path.normpath(path), self.project):
            name = self.find_omitted(path, is_listed)
            if name:
                self.ask("file", name)
        elif not (os.path.normpath(path) + "/").startswith(self.own):
            self.ask("file", path)

    def notice(self, path, is_listed=False, is_link=False):
        if not isinstance(path, (str, bytes, os.PathLike)):
            return
        path = os.fsdecode(path)
        if path.startswith(self.own) and ".." not in path:
            return
        is_inside = is_below(os.path.normpath(path), self.project)
        if is_inside and not self.find_omitted(path, is_listed):
            return
        # To resolve a path of the repository, Python looks at each folder above it.
        if is_link and is_below(self.project, path):
            return
        kind, frame = find_reader()
        if kind and (is_inside or kind != "repository") and not is_called_by(frame, OWN_SEARCHES):
            self.check(path, is_listed)

    def notice_pattern(self, pattern, is_recursive):
        """A pattern finds only the files that match it, however many others are in the folder."""
        pattern = os.path.normpath(os.fsdecode(pattern))
        if not is_below(pattern, self.project):
            return self.notice(pattern)
        wanted = pattern[len(self.project) + 1:].split("/")
        is_deep = is_recursive and "**" in wanted
        wanted = wanted[:wanted.index("**")] if is_deep else wanted
        for name in request["play"]["omittedFiles"]:
            parts = name.rstrip("/").split("/")
            is_found = all(
                fnmatch.fnmatchcase(part, each) and (each.startswith(".") or not part.startswith("."))
                for part, each in zip(parts, wanted)
            )
            if is_found and (len(parts) == len(wanted) or (name.endswith("/") if len(parts) < len(wanted) else is_deep)):
                self.notice(os.path.join(self.project, name))

    def notice_machine(self, what):
        kind, frame = find_reader()
        if kind == "plugin":
            function = frame.f_locals["function"] if frame.f_code is call_as_plugin.__code__ else None
            name = getattr(function, "args", [function])[0].__name__ if function else frame.f_code.co_name
            self.ask("plugin", name, reads=what)


def before(owner, name, notice):
    function = getattr(owner, name)

    @functools.wraps(function)
    def noticed(*args, **kwargs):
        notice(*args, **kwargs)
        return function(*args, **kwargs)

    setattr(owner, name, noticed)
    for functions in os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks:
        if function in functions:
            functions.add(noticed)


def watch_globs(node):
    find = glob.iglob

    def find_and_notice(pattern, **kwargs):
        node.notice_pattern(os.path.join(os.fsdecode(kwargs.get("root_dir") or ""), os.fsdecode(pattern)), kwargs.get("recursive"))
        node.is_globbing = True
        try:
            return iter(list(find(pattern, **kwargs)))
        finally:
            node.is_globbing = False

    glob.iglob = find_and_notice


def mark_python_functions():
    """Tests such as `is file` are functions of Python, and leave no frame of their own."""
    from ansible.plugins import AnsibleJinja2Plugin

    initialize = AnsibleJinja2Plugin.__init__

    def initialize_marked(plugin, function, *args, **kwargs):
        inner = function.args[0] if isinstance(function, functools.partial) and function.args else function
        if getattr(inner, "__module__", None) in ("genericpath", "posixpath", "posix"):
            function = functools.partial(call_as_plugin, function)
        initialize(plugin, function, *args, **kwargs)

    AnsibleJinja2Plugin.__init__ = initialize_marked


def watch_reads(ask):
    node = ControlNode(ask)
    node.create_folders()

    def notice_event(event, args):
        if event == "open":
            node.notice(args[0])
        elif event in ("os.listdir", "os.scandir"):
            if not node.is_globbing:
                node.notice(args[0], is_listed=True)
        elif event in OUTSIDE_EVENTS:
            node.notice_machine(OUTSIDE_EVENTS[event])

    for name in "stat", "access":
        before(os, name, lambda path, *_, **__: node.notice(path))
    before(os, "lstat", lambda path, *_, **__: node.notice(path, is_link=True))
    for name in "__getitem__", "__iter__":
        before(type(os.environ), name, lambda *_: node.notice_machine("environment"))
    for name in "getpwnam", "getpwuid":
        before(pwd, name, lambda *_: node.notice_machine("users"))
    watch_globs(node)
    mark_python_functions()
    sys.addaudithook(notice_event)
    return node
