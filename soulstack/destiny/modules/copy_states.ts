// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the states that copy files from the repository. The sender reads the files, and a host
 * receives them as the parameters of another state.
 *
 * @module
 */

import { FILE_STATES } from "./file_states.ts";
import { pathMatching } from "./forms.ts";
import { type ModuleState, required } from "./module_state.ts";

/** Returns a state that takes `source` in place of the parameters that carry the content. */
function copying(
  state: ModuleState,
  replaced: readonly string[],
  description: string,
): ModuleState {
  const params = Object.entries(state.params).filter(([name]) => !replaced.includes(name));
  const source = required("string", "A path of the sources, below `files/`.", {
    form: pathMatching(/^/, "a path"),
  });
  return { description, params: { source, ...Object.fromEntries(params) }, result: state.result };
}

export const COPY_STATES = {
  "core.file.copied": copying(
    FILE_STATES["core.file.present"],
    ["content", "content_base64", "src", "stream"],
    "A text or binary file from the sources. The host receives it as `core.file.present`.",
  ),
  "core.directory.copied": copying(
    FILE_STATES["core.directory.present"],
    ["files", "streams", "executables", "links"],
    "A directory tree from the sources. The host receives it as `core.directory.present`.",
  ),
};
