// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl template export`. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { machineOfPatch, readExisting } from "../../../resources/templates/existing.ts";
import { type ExportOptions, exportTemplate } from "../../../resources/templates/export.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import { writeOutput } from "../../output_write.ts";
import { replacePrivateFile } from "../../replace_file.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readingOnce } from "../questions.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import { formatData } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";

interface ExportCommandOptions extends ConnectOptions, OutputOptions, ExportOptions {
  readonly cluster?: string;
  readonly file?: string;
  readonly force?: boolean;
}

/** The patches that the cluster's machines have in any cluster, as far as the user may see them. */
async function listMachinePatches(state: State, cluster: string): Promise<ResourceDraft[]> {
  const withoutCluster = { key: LABEL_CLUSTER, op: "exists", values: [], invert: true } as const;
  const [nodes, patches] = await Promise.all([
    findResources(state, MachineSetNode, selectionOf({ [LABEL_CLUSTER]: cluster })),
    state.list(ConfigPatch, selectionOf({}, [withoutCluster])).catch((error) => {
      if (codeOf(error) !== "permissionDenied") throw error;
      return [];
    }),
  ]);
  const members = new Set(nodes.map(({ metadata }) => metadata.id));
  return patches.filter(({ metadata }) => members.has(machineOfPatch(metadata) ?? ""));
}

/** Prints the template of a cluster, or saves it. The file is private: patches may hold passwords. */
export async function runExport(
  word: string | undefined,
  options: ExportCommandOptions,
): Promise<void> {
  const { file = "-" } = options;
  if (word !== undefined && options.cluster !== undefined) {
    throw usageError("name the cluster either as an argument or with --cluster");
  }
  if (file !== "-" && !options.force && await Deno.stat(file).catch(() => undefined)) {
    throw new CodedError(
      "alreadyExists",
      `Cannot write "${file}": it exists; to replace it, pass --force`,
    );
  }
  const { documents, skipped, disabled } = await withState(options, async (remote) => {
    const state = readingOnce(remote);
    const cluster = await getCluster(state, word ?? options.cluster);
    const resources = listMachinePatches(state, cluster);
    return exportTemplate(cluster, await readExisting(state, { cluster, resources }), options);
  });
  for (const { name, reason } of skipped) {
    console.error(`batuta: warning: the template omits ${name}, because ${reason}`);
  }
  for (const id of disabled) {
    console.error(
      `batuta: warning: patch "${id}" stays disabled in this cluster, but a new cluster from the template would apply it`,
    );
  }
  const { output } = options;
  const template = writeTemplate(documents);
  // A template is YAML already.
  const text = isData(output) && output !== "yaml"
    ? formatData(output, parseValues(template))
    : template;
  if (file === "-") writeOutput(text);
  else replacePrivateFile(file, text);
}
