// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The environment for the programs that this program starts.
 *
 * On a machine without Node.js, the runtime puts a folder first in `PATH` in which `node` is a link
 * to this executable. A child process must see the machine's own programs only.
 *
 * @module
 */

const NODE_SHIM_FOLDER = /[/\\]node_compat_bin[/\\]?$/;
const NODE_SHIM_VARIABLE = "DENO_NODE_SHIM_ACTIVE";

/**
 * Returns this process's variables whose names match, without the runtime's additions. Use it with
 * `clearEnv`.
 */
export function childEnvironment(
  names = /./,
  own: Readonly<Record<string, string>> = Deno.env.toObject(),
  isWindows = Deno.build.os === "windows",
): Record<string, string> {
  const env = Object.fromEntries(
    Object.entries(own).filter(([name]) => name !== NODE_SHIM_VARIABLE && names.test(name)),
  );
  // Windows usually spells the name "Path".
  const name = Object.keys(env).find((each) => (isWindows ? each.toUpperCase() : each) === "PATH");
  if (name === undefined) return env;
  const { [name]: path = "", ...others } = env;
  const separator = isWindows ? ";" : ":";
  const folders = path.split(separator).filter((folder) => !NODE_SHIM_FOLDER.test(folder));
  // An empty PATH would mean the working directory.
  return folders.join("") === "" ? others : { ...others, [name]: folders.join(separator) };
}
