// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl talosconfig`: merges a context into the user's talosconfig file. @module */

import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseYaml } from "../../../lib/lang/yaml/parse.ts";
import { toValue } from "../../../lib/lang/yaml/value.ts";
import { writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { readText } from "../../input_file.ts";
import { writeOutput } from "../../output_write.ts";
import { defaultTalosconfigPath } from "./default_path.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { serverOf } from "../endpoint.ts";
import { replacePrivateFile, withFileLock } from "../../replace_file.ts";

interface TalosconfigOptions extends ConnectOptions {
  readonly breakGlass?: boolean;
  readonly force?: boolean;
  readonly file?: string;
}

type Mapping = Readonly<Record<string, YamlValue>>;

/** Fetches the context of a cluster, or of all machines, and makes it the current one. */
export async function runTalosconfig(
  word: string | undefined,
  options: TalosconfigOptions,
): Promise<void> {
  const { breakGlass = false, force = false, file = defaultTalosconfigPath("--file") } = options;
  const read = () => readTalosconfig(file !== "-" && existsSync(file) ? readText(file) : "", file);
  // Read the file first, so that the cluster is not tainted if the file cannot be updated.
  read();
  const { talosconfig } = await withState(options, async (state, channel) => {
    const metadata = word === undefined ? {} : { context: await getCluster(state, word) };
    return await createClient(ManagementService, channel).talosconfig({ breakGlass }, { metadata });
  });
  const text = new TextDecoder().decode(talosconfig);
  if (file === "-") return writeOutput(text);
  const merged = withFileLock(file, () => {
    const config = mergeTalosconfig(read(), readTalosconfig(text, serverOf(options)), force);
    replacePrivateFile(file, writeYaml(config));
    return config;
  });
  console.log(`context "${merged.context}" is the current one in ${file}`);
  if (breakGlass) {
    console.error(
      "this certificate bypasses the server and is valid for one year; only a CA rotation revokes it",
    );
  }
}

/** Parses a talosconfig as plain values, so that unknown keys are preserved. */
export function readTalosconfig(text: string, path: string): Mapping {
  try {
    const parsed = parseYaml(text);
    const [root, second] = parsed.roots.map(({ node }) => toValue(node, parsed)).filter((value) =>
      value !== null
    );
    if (second !== undefined) throw new Error("it has several documents");
    const config = mappingOf(root, "it");
    if (Object.keys(config).length > 0 && !("contexts" in config || "context" in config)) {
      throw new Error('it has no "contexts"');
    }
    mappingOf(config.contexts, '"contexts"');
    return config;
  } catch (cause) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read talosconfig "${path}" (the file was not changed)`,
      { cause },
    );
  }
}

/**
 * Adds the current context of `fetched`. A context of the same name is replaced if it has the same target,
 * or with `force`; otherwise the new name gets a number, as in `talosctl config merge`.
 */
export function mergeTalosconfig(present: Mapping, fetched: Mapping, force: boolean): Mapping {
  const contexts = mappingOf(present.contexts, '"contexts"');
  const wanted = String(fetched.context);
  const added = mappingOf(mappingOf(fetched.contexts, '"contexts"')[wanted], wanted);
  for (let number = 0;; number++) {
    const name = number === 0 ? wanted : `${wanted}-${number}`;
    const old = mappingOf(contexts[name], `context "${name}"`);
    const isSame = isDeepStrictEqual(old.endpoints, added.endpoints) &&
      old.cluster === added.cluster &&
      (old.key === undefined || old.ca === added.ca);
    if (Object.hasOwn(contexts, name) && !isSame && !force) continue;
    // Keep the user's nodes and proxy, but replace the credentials.
    const kept = isSame ? { nodes: old.nodes, "proxy-url": old["proxy-url"] } : {};
    return { ...present, context: name, contexts: { ...contexts, [name]: { ...added, ...kept } } };
  }
}

function mappingOf(value: unknown, what: string): Mapping {
  if (value === undefined || value === null) return {};
  if (typeof value === "object" && !Array.isArray(value)) return value as Mapping;
  throw new CodedError(
    "invalidArgument",
    `${what} is not a mapping (YAML keys and values), as a talosconfig requires`,
  );
}
