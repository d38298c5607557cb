// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the parameters and results of the modules for files, directories, lines and archives.
 *
 * @module
 */

import { parseSize } from "../../../lib/lang/size.ts";
import { FILE_STREAM } from "./file_streams.ts";
import { LINE, matching, MODE, OPERAND, PATH, pathMatching } from "./forms.ts";
import { type Form, type ModuleState, optional, preset, required } from "./module_state.ts";

const path = required("string", "Absolute path.", { form: PATH });
const regexp = optional("string", "RE2 pattern, searched for in each line.", {
  form: matching(/^.{1,4096}$/s, "a pattern of 1 to 4096 characters"),
});

/** The only warning that a task with `no_log` shows. It names no path, which may be a secret. */
export const NARROWED_FILE =
  "The task has no_log, so other users can no longer read its file: if a service does, set owner, group or mode";

/** File attributes. An existing file keeps the attributes that the task omits. */
export const ATTRIBUTES = {
  mode: optional(
    "string",
    'Octal, in quotes: `"0644"`. Without it, a file that gets a secret becomes private.',
    { form: MODE },
  ),
  owner: optional("scalar", "Name or number of a user.", { form: OPERAND }),
  group: optional("scalar", "Name or number of a group.", { form: OPERAND }),
};

const validate = optional(
  "string",
  "Shell command that must accept the new file before it replaces the old one, such as `visudo -cf %s`.",
  { form: matching(/^(?=.*%s)[^\0]+$/s, 'a command with "%s" in place of the file') },
);
const INSERTION = {
  insertafter: optional(
    "string",
    "Insert after this line, the first match of a pattern such as `^Port`, or `EOF`. If not found, append.",
    {
      form: LINE,
    },
  ),
  insertbefore: optional(
    "string",
    "Insert before this line, the first match of a pattern such as `^Match`, or `BOF`. If not found, append.",
    {
      form: LINE,
    },
  ),
  create: preset("boolean", false, "Create a missing file."),
};
const marker = preset(
  "string",
  "# {mark} SOUL STACK MANAGED BLOCK",
  "The lines around the block; `{mark}` becomes `BEGIN` and `END`. Each block of a file needs its own.",
  { form: matching(/^(?=.*\{mark\})[^\0\r\n]+$/, 'one line with "{mark}" in it') },
);
const BASE64: Form = {
  wanted: "base64",
  fits: (text) => text.length % 4 === 0 && !/[^A-Za-z\d+/]/.test(text.replace(/==?$/, "")),
};
const RELATIVE_PATH: Form = {
  wanted: 'a relative path without "." and ".."',
  fits: (text) => text.length < 4096 && !/\0|(?:^|\/)\.{0,2}(?:\/|$)/.test(text),
};
const TARGET = pathMatching(/^[^\0\n]{1,4095}$/, "a path");

export const FILE_STATES = {
  "core.file.present": {
    description:
      "A regular file with this content. Without `content` and `src`, a missing file is created empty and an existing one keeps its content.",
    params: {
      path,
      content: optional("scalar", "The text of the file."),
      src: optional("string", "A regular file of the host to copy.", { form: PATH }),
      content_base64: optional("string", "The bytes of a binary file.", {
        form: BASE64,
        secret: true,
      }),
      stream: optional("string", "Set by `core.file.copied` for a large file.", {
        form: FILE_STREAM,
      }),
      validate,
      ...ATTRIBUTES,
    },
    exclusive: [
      ["content", "src"],
      ["content", "content_base64"],
      ["src", "content_base64"],
      ["content", "stream"],
      ["content_base64", "stream"],
      ["src", "stream"],
    ],
    result: ["path", "sha256", "mode"],
  },
  "core.file.rendered": {
    description: "A file made from a template. The host receives it as `core.file.present`.",
    params: {
      path,
      template: required("string", "A `.tmpl` file of the sources.", {
        form: pathMatching(/\.tmpl$/, 'a file whose name ends in ".tmpl"'),
      }),
      vars: optional("object", "What the template sees as `.vars`."),
      validate,
      ...ATTRIBUTES,
    },
    result: ["path", "sha256", "mode"],
  },
  "core.file.symlink": {
    description:
      "A symbolic link. Another target is replaced atomically. The target need not exist.",
    params: {
      path,
      target: required("string", "Absolute, or relative to the directory of the link.", {
        form: TARGET,
      }),
      force: preset("boolean", false, "Replace a regular file. A directory is never replaced."),
      owner: ATTRIBUTES.owner,
      group: ATTRIBUTES.group,
    },
    result: ["path", "target"],
  },
  "core.file.read": {
    description:
      "Reads a file of up to 1 MiB for later tasks or the state, also in a dry run. `content` is null unless the file is UTF-8 text.",
    params: {
      path,
      secret: optional(
        "boolean",
        "Whether the content is a secret. By default it is masked in the output, and is a secret unless the file is world-readable.",
      ),
    },
    result: ["path", "content", "content_base64", "world_readable"],
  },
  "core.file.absent": {
    description: "No file or symbolic link at this path.",
    params: { path },
    result: ["path"],
  },
  "core.directory.present": {
    description:
      "A directory. Its attributes are not applied to its parents, nor to content that the task does not list.",
    params: {
      path,
      parents: preset("boolean", false, "Create missing parents."),
      ...ATTRIBUTES,
      files: optional("map", "Files to put into it: base64 content by relative path.", {
        form: BASE64,
        keyForm: RELATIVE_PATH,
        secret: true,
      }),
      streams: optional("map", "Set by `core.directory.copied` for a large tree.", {
        form: FILE_STREAM,
        keyForm: RELATIVE_PATH,
      }),
      executables: optional("strings", "Those of `files` that are executable.", {
        form: RELATIVE_PATH,
      }),
      links: optional("map", "Symbolic links to put into it: targets by relative path.", {
        form: TARGET,
        keyForm: RELATIVE_PATH,
      }),
      file_mode: optional("string", 'Mode of the files; `"0644"` by default.', { form: MODE }),
      purge: preset("boolean", false, "Remove everything else from the directory."),
    },
    result: ["path", "mode", "created"],
  },
  "core.directory.absent": {
    description:
      "No directory at this path. Refuses the top directories of the system, symbolic links, and trees with something mounted in them.",
    params: { path, recursive: preset("boolean", false, "Remove its content too.") },
    result: ["path", "removed"],
  },
  "core.line.present": {
    description:
      "A line in a file. It replaces the first match of `regexp`; without a match it is added, unless it already exists.",
    params: {
      path,
      line: required("scalar", "The whole line.", { form: LINE }),
      regexp,
      ...INSERTION,
      validate,
      ...ATTRIBUTES,
    },
    exclusive: [["insertafter", "insertbefore"]],
    result: ["path", "matched", "replaced", "warning"],
  },
  "core.line.absent": {
    description: "Removes matching lines from a file. A missing file is not an error.",
    params: { path, line: optional("scalar", "The whole line.", { form: LINE }), regexp, validate },
    exclusive: [["line", "regexp"]],
    oneOf: ["line", "regexp"],
    result: ["path", "removed"],
  },
  "core.block.present": {
    description: "Lines between two marker lines in a file. An existing block is updated in place.",
    params: {
      path,
      block: required("string", "The lines.", { form: matching(/^[^\0]*$/, "text") }),
      marker,
      ...INSERTION,
      validate,
      ...ATTRIBUTES,
    },
    exclusive: [["insertafter", "insertbefore"]],
    result: ["path"],
  },
  "core.block.absent": {
    description: "Removes a block and its marker lines. A missing file is not an error.",
    params: { path, marker, validate },
    result: ["path", "removed"],
  },
  "core.archive.extracted": {
    description:
      "An archive of the host, unpacked once for each of its versions. Devices, and entries or links that lead out of `dest`, fail the task before anything is written.",
    params: {
      path,
      dest: required("string", "Directory to unpack into; created if missing.", { form: PATH }),
      format: optional("string", "Archive format; detected from the first bytes by default.", {
        enum: ["tar", "tar.gz", "tar.bz2", "tar.xz", "tar.zst", "zip"],
      }),
      max_size: preset("scalar", "1GiB", "Limit of the unpacked size.", {
        form: {
          wanted: 'a size such as "500MiB"',
          fits: (text) => text.length < 32 && (parseSize(text) ?? 0) > 0,
        },
      }),
      max_entries: preset("integer", 100_000, "Limit of the number of entries.", { min: 1 }),
      strip_components: preset("integer", 0, "Leading path components to remove, as in tar.", {
        min: 0,
      }),
      owner: ATTRIBUTES.owner,
      group: ATTRIBUTES.group,
    },
    result: ["path", "dest", "sha256"],
  },
} as const satisfies Record<string, ModuleState>;
