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
import type { Column } from "../../../resources/text/print.ts";
import { createPrinter, type Shown } from "./output.ts";
import { createTable } from "../output/table.ts";
import { isColorTerminal, writeOutput } from "../../output_write.ts";
import { readHostNames } from "../machine/name.ts";
import { hasMachineIds } from "../../../resources/machine/machine_ids.ts";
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
    const definition = await resolveResources(state, word, ids, options.namespace);
    if (definition.type.startsWith("RedactedClusterMachineConfigs.")) {
      console.error('batuta: this type stays empty; run "batuta ctl machine config MACHINE"');
    }
    const { namespace, type, ids: found } = definition;
    const isTable = options.output === "table" || options.output === "wide";
    const columns = isTable
      ? (await import("../../../resources/text/columns.ts")).columnsOf(definition)
      : [];
    const lacksNames = isTable && hasMachineIds(definition) &&
      !columns.some(({ name }) => /^(?:hostname|node)$/i.test(name));
    const readNames = async () =>
      lacksNames ? (await readHostNames(state, ids.length > 0 ? found : undefined)).of : undefined;
    const target = { type, columns, readNames, namespace, ids: found, selection };
    if (options.watch === true) await watch(state, target, options);
    else await show(state, target, options);
  });
}

/** The resources that a command selects. */
interface Target {
  readonly type: string;
  readonly columns: readonly Column[];
  readNames(): Promise<((id: string) => string) | undefined>;
  readonly namespace: string;
  readonly ids: readonly string[];
  readonly selection: Selection;
}

async function show(state: State, target: Target, { output }: GetOptions): Promise<void> {
  const { type, namespace, ids, selection } = target;
  const [resources, hostnameOf] = await Promise.all([
    ids.length > 0
      ? Promise.all(ids.map((id) => state.get({ namespace, type, id })))
      : state.list({ namespace, type }, selection),
    target.readNames(),
  ]);
  const printer = createPrinter(output, target.columns, {
    watch: false,
    hostnameOf,
    isTerminal: Deno.stdout.isTerminal(),
    single: ids.length === 1,
    bold: isColorTerminal(),
  });
  writeOutput(printer.print(resources.map((resource) => ({ resource })), true));
  if (resources.length === 0 && output === "table") {
    console.error(`no ${type} in namespace ${namespace}`);
  } else if (output === "table" && ids.length === 0 && type in BETTER_LISTS) {
    console.error(BETTER_LISTS[type]);
  }
}

async function watch(state: State, target: Target, { output }: GetOptions): Promise<void> {
  const { type, namespace, ids: [id], selection } = target;
  const printer = createPrinter(output, target.columns, {
    watch: true,
    hostnameOf: await target.readNames(),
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
