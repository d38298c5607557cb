// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl patch list` and `show`, and the lookup of patch names. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { ListService, type PatchList_Row } from "../../../proto/gen/batuta/lists_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { specOf } from "../../../resources/text/print.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { print } from "../output/print.ts";
import { printRows } from "../output/rows.ts";
import { askServer } from "../questions.ts";
import { readSelection } from "../usage.ts";
import { isForPeople, warnOfHolds } from "../warnings.ts";

/** The option `--cluster` of the patch commands. */
export interface PatchOptions extends ConnectOptions {
  readonly cluster?: string;
}

async function findPatch(
  state: State,
  word: string,
  { cluster }: PatchOptions,
): Promise<[PatchList_Row, RawResource]> {
  const request = { patch: word.trim(), cluster: cluster?.trim(), withLabels: true };
  const { patches: [row] } = await askServer(
    state,
    ListService,
    (server) => server.listPatches(request),
  );
  if (row === undefined) throw new CodedError("internal", "The server's reply has no patch");
  return [row, await state.get(refOf(ConfigPatch, row.id))];
}

/** Finds a patch by its ID, or by the annotation `name` that commands and templates give it. */
export async function getPatch(
  state: State,
  word: string,
  options: PatchOptions,
): Promise<RawResource> {
  return (await findPatch(state, word, options))[1];
}

/** The text of a patch. The server's YAML has it even if the client compressed it. */
export function textOfPatch(patch: RawResource): string {
  const { data, compressedData } = patch.decode(ConfigPatch.schema);
  if (compressedData.length === 0) return data;
  const { data: decompressed } = specOf(patch) as { data?: unknown };
  if (typeof decompressed === "string" && decompressed !== "") return decompressed;
  throw new CodedError(
    "failedPrecondition",
    `Cannot read config patch "${patch.metadata.id}": the server cannot decompress it; see "batuta dictionary --help"`,
  );
}

/** Prints the content of a patch. */
export async function runPatchShow(
  word: string,
  options: PatchOptions & OutputOptions,
): Promise<void> {
  const [row, patch] = await withState(options, (state) => findPatch(state, word, options));
  const content = textOfPatch(patch);
  const text = () => content.endsWith("\n") ? content : `${content}\n`;
  print(options.output, { ...rowOf(row), content }, text);
}

function rowOf(row: PatchList_Row) {
  const { id, name, cluster, scope, target, enabled, updated, owner, labels } = row;
  return { id, name, cluster, scope, target, enabled, updated, owner, labels };
}

/** Prints one line for each patch. */
export async function runPatchList(
  options: PatchOptions & OutputOptions & { readonly machine?: string; readonly selector?: string },
): Promise<void> {
  const { selector, output } = options;
  readSelection(selector);
  const request = {
    selector,
    cluster: options.cluster?.trim(),
    machine: options.machine?.trim(),
    withStatus: output !== "name",
    withLabels: isData(output),
  };
  const { patches, warnings } = await withState(
    options,
    (state) => askServer(state, ListService, (server) => server.listPatches(request)),
  );
  const rows = patches.map((row) => ({
    ...rowOf(row),
    target: isForPeople(output) ? row.targetName : row.target,
    status: isForPeople(output) ? row.statusText : row.status,
    statusText: row.statusText,
  }));
  printRows(rows, output, {
    key: "id",
    wide: ["updated", "owner"],
    dataOnly: ["labels", "statusText"],
    empty: "no config patches",
  });
  if (isForPeople(output)) warnOfHolds(warnings);
}
