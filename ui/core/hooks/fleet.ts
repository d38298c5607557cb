// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks that subscribe to the live list of machines. @module */

import { useMemo } from "react";
import type { Topic } from "../connection/live.ts";
import { mapRemote, type Remote } from "../connection/remote.ts";
import { beginFleet, type MachineRow } from "../fleet/row.ts";
import { useHost } from "./host.ts";
import { useTopic } from "./topic.ts";

type Rows = readonly MachineRow[];

const FLEET: Topic<Rows> = {
  name: "fleet",
  what: { case: "fleet", value: {} },
  begin: beginFleet,
  lingerMs: 60_000,
};

/** Returns all machines that the user may see, sorted by name, with their labels. */
export function useFleet(isWanted = true): Remote<Rows> {
  return useTopic(isWanted ? FLEET : undefined);
}

/** Watches some machines. Until they have loaded, the list of the previous page stands in. */
function useSome(
  query: { cluster: string } | { machine: string },
  isWanted: (row: MachineRow) => boolean,
): Remote<Rows> {
  const { live } = useHost();
  const name = `fleet ${JSON.stringify(query)}`;
  const own = useTopic({ name, what: { case: "fleet", value: query }, begin: beginFleet });
  const all = live.watch(FLEET).get();
  const source = own.status === "loading" && all.status === "ready" ? all : own;
  return useMemo(() => mapRemote(source, (rows) => rows.filter(isWanted)), [source, name]);
}

/** Returns the machines of one cluster, sorted by name. */
export function useClusterMachines(cluster: string): Remote<Rows> {
  return useSome({ cluster }, (row) => row.cluster === cluster);
}

/** Returns one machine. */
export function useMachine(machine: string): Remote<MachineRow> {
  return mapRemote(useSome({ machine }, ({ id }) => id === machine), ([row]) => row);
}

const INDEXES = new WeakMap<Rows, ReadonlyMap<string, MachineRow>>();

/** Returns a machine's host name. All callers share one subscription and one index. */
export function useHostName(id: string): string | undefined {
  const rows = useFleet().value;
  if (rows === undefined) return undefined;
  const index = INDEXES.get(rows) ?? new Map(rows.map((row) => [row.id, row]));
  INDEXES.set(rows, index);
  return index.get(id)?.name;
}
