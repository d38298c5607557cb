// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl get`, `list`, `watch` and `api-resources`: print resources once, or stream their changes.
 *
 * @module
 */

import type { Selection, State, StateEvent } from "../../../lib/cosi/state/state.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { untilInterrupted } from "../signal.ts";
import { listDefinitions, resolveResources } from "./type_names.ts";
import { readSelection } from "../usage.ts";
import { usageError } from "../../usage.ts";
import { ListService } from "../../../proto/gen/batuta/lists_pb.ts";
import type { FoundResources } from "../../../proto/gen/batuta/names_pb.ts";
import { askServer } from "../questions.ts";
import { createPrinter, createRowFormat, type Shown } from "./output.ts";
import { createTable } from "../output/table.ts";
import { isColorTerminal, writeOutput } from "../../output_write.ts";
import { readHostNames } from "../machine/name.ts";
import type { Format, OutputOptions } from "../output/formats.ts";
import { print } from "../output/print.ts";

/** Options of the commands that show resources. */
interface GetOptions extends ConnectOptions {
  readonly namespace?: string;
  readonly output: Format;
  readonly selector?: string;
  readonly watch?: boolean;
}

/** These types have only the desired state or the connection. */
const BETTER_LISTS: Readonly<Record<string, string>> = {
  "Clusters.omni.sidero.dev": 'For the health of clusters, run "batuta ctl cluster list".',
  "Machines.omni.sidero.dev":
    'For the state and cluster of machines, run "batuta ctl machine list". Free machines have no cluster.',
};

/** Shows resources of a type: those with the given IDs, or all that match the selector. */
export async function runGet(
  word: string,
  ids: readonly string[],
  options: GetOptions,
): Promise<void> {
  const { selector } = options;
  if (selector !== undefined && ids.length > 0) {
    throw usageError("pass either IDs or a selector, not both");
  }
  if (options.watch === true && ids.length > 1) {
    throw usageError(
      "only one ID, or all resources of a type, can be watched: pass at most one resource ID with --watch",
    );
  }
  const selection = readSelection(selector);
  await withState(options, async (state) => {
    if (isTable(options.output) && !options.watch) {
      return await showTable(state, word, ids, options);
    }
    const found = await resolveResources(state, word, ids, options.namespace);
    warnIfRetired(found.type);
    await (options.watch ? watch : show)(state, { ...found, selection }, options);
  });
}

function isTable(output: Format): boolean {
  return output === "table" || output === "wide";
}

function warnIfRetired(type: string): void {
  if (!type.startsWith("RedactedClusterMachineConfigs.")) return;
  console.error('batuta: this type stays empty; run "batuta ctl machine config MACHINE"');
}

async function showTable(
  state: State,
  word: string,
  ids: readonly string[],
  { output, selector, ...options }: GetOptions,
): Promise<void> {
  const isWide = output === "wide";
  const request = { type: word, namespace: options.namespace, ids: [...ids], selector, isWide };
  const parts = await askServer(
    state,
    ListService,
    (server) => Array.fromAsync(server.listTable(request)),
  );
  const { type = "", namespace = "", columns = [], hasHostNames = false } = parts[0] ?? {};
  warnIfRetired(type);
  const rows = parts.flatMap(({ rows }) => rows);
  const names = new Map(rows.map(({ id, hostName }) => [id, hostName]));
  const format = createRowFormat(isWide, columns, {
    watch: false,
    hostnameOf: hasHostNames ? (id) => names.get(id) || "-" : undefined,
    isTerminal: Deno.stdout.isTerminal(),
    bold: isColorTerminal(),
  });
  writeOutput(format(rows.map(({ id, cells }) => ({ namespace, type, id, cells }))));
  if (isWide) return;
  if (rows.length === 0) console.error(`no ${type} in namespace ${namespace}`);
  else if (ids.length === 0 && type in BETTER_LISTS) console.error(BETTER_LISTS[type]);
}

/** The resources that a command selects. */
type Target = FoundResources & { readonly selection: Selection };

async function show(state: State, target: Target, { output }: GetOptions): Promise<void> {
  const { type, namespace, ids, selection } = target;
  const resources = ids.length > 0
    ? await Promise.all(ids.map((id) => state.get({ namespace, type, id })))
    : await state.list({ namespace, type }, selection);
  const printer = createPrinter(output, [], {
    watch: false,
    single: ids.length === 1,
    bold: false,
  });
  writeOutput(printer.print(resources.map((resource) => ({ resource })), true));
}

async function readColumns(state: State, target: Target) {
  const { columnsOf, lacksHostName } = await import("../../../resources/text/columns.ts");
  const columns = columnsOf(target);
  if (!lacksHostName(target.type, columns)) return { columns };
  const ids = target.ids.length > 0 ? target.ids : undefined;
  return { columns, hostnameOf: (await readHostNames(state, ids)).of };
}

async function watch(state: State, target: Target, { output }: GetOptions): Promise<void> {
  const { type, namespace, ids: [id], selection } = target;
  const { columns, hostnameOf } = isTable(output)
    ? await readColumns(state, target)
    : { columns: [], hostnameOf: undefined };
  const printer = createPrinter(output, columns, {
    watch: true,
    hostnameOf,
    isTerminal: Deno.stdout.isTerminal(),
    single: false,
    bold: isColorTerminal(),
  });
  await untilInterrupted(async (signal) => {
    const batches = id === undefined
      ? await state.watchKind({ namespace, type }, {
        ...selection,
        bootstrapContents: true,
        signal,
      })
      : await state.watch({ namespace, type, id }, { signal });
    for await (const batch of batches) {
      const shown = batch.flatMap(toShown);
      if (shown.length > 0) writeOutput(printer.print(shown, false));
    }
  });
}

function toShown({ type, resource, error }: StateEvent): readonly Shown[] {
  if (type === "errored") throw new Error(`The watch ended: ${error ?? "no reason given"}`);
  // These two event types carry no resource.
  if (type === "bootstrapped" || type === "noop") return [];
  return [{ resource, event: type }];
}

/** Lists the types of the server. */
export async function runTypes(
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  const definitions = await withState(options, (state) => listDefinitions(state));
  if (options.output === "name") {
    return writeOutput(definitions.map(({ type }) => `${type}\n`).join(""));
  }
  const table = createTable(["type", "singular", "namespace", "aliases"], {
    bold: isColorTerminal(),
  });
  const types = definitions.map(({ type, displayType, namespace, aliases }) => ({
    type,
    singular: displayType,
    namespace,
    // Aliases with a dot are only prefixes of the full name.
    aliases: aliases.filter((alias) => !alias.includes(".")),
  }));
  print(
    options.output,
    types,
    () => table.render(types.map((each) => Object.values(each).map(String))),
  );
}
