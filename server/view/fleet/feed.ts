// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams the table rows of the machines that a caller may read to the web UI. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { inSlices, longLoops } from "../../../lib/cosi/state/slices.ts";
import { type FleetQuery, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { type Feed, type Subscription, UpdateThrottle } from "../subscription.ts";
import { encodeBatch } from "./batch.ts";
import type { Row } from "./row.ts";
import type { Fleet } from "./table.ts";

const BATCH_ROWS = 500;
const MAX_NAMES = 4_096;
const ORDER = [
  MachineState.NEEDS_YOU,
  MachineState.OFFLINE,
  MachineState.CHANGING,
  MachineState.RUNNING,
  MachineState.FREE,
];

/** Keeps the members of a machine set together, because a batch has each of its texts once. */
function inOrder(byState: readonly Row[][]): Row[] {
  const rows: Row[] = [];
  for (const ofState of byState) {
    for (const members of Map.groupBy(ofState, ({ set }) => set).values()) {
      for (const row of members) rows.push(row);
    }
  }
  return rows;
}

/** Authorizes a fleet query and returns its feed. */
export function fleetFeed(
  authorizer: Authorizer,
  fleet: Fleet,
  { onlyNeedsYou, cluster, machine }: FleetQuery,
  subscription: Subscription,
): Feed {
  authorizer.allow(subscription.caller, "watch", MachineStatus);
  if (cluster.length + machine.length > MAX_NAMES) {
    throw new CodedError(
      "invalidArgument",
      `Cannot subscribe: the cluster and machine have ${
        cluster.length + machine.length
      } characters, the limit is ${MAX_NAMES}`,
    );
  }
  const isVisible = authorizer.filterOf(subscription.caller, MachineStatus);
  const isWanted = (row: Row): boolean =>
    (!onlyNeedsYou || row.state === MachineState.NEEDS_YOU) &&
    (cluster === "" || row.cluster === cluster) &&
    (machine === "" || row.metadata.id === machine) && isVisible?.(row.metadata) !== false;
  const isPartial = isVisible !== undefined || onlyNeedsYou || cluster !== "" || machine !== "";
  // A caller with access to some machines must not learn the IDs of the others from removals.
  const shown = isPartial ? new Set<string>() : undefined;
  return async () => {
    const pacer = new UpdateThrottle();
    const changed = new Set<string>();
    using lease = fleet({ changed, wake: pacer.wake });
    let isFirst = true;
    await pacer.run(subscription, async () => {
      const table = await lease.refresh();
      const ids = [...isFirst ? table.keys() : changed];
      isFirst = false;
      changed.clear();
      const byState: Row[][] = ORDER.map(() => []);
      const removed = await inSlices(ids, (id) => {
        const row = table.get(id);
        if (row === undefined || !isWanted(row)) return shown?.delete(id) ?? true;
        shown?.add(id);
        byState[ORDER.indexOf(row.state)]?.push(row);
        return false;
      });
      const rows = inOrder(byState);
      while (rows.length > 0 || removed.length > 0) {
        await longLoops.pause();
        await subscription.send(
          encodeBatch(rows.splice(0, BATCH_ROWS), removed.splice(0, BATCH_ROWS)),
        );
      }
    });
  };
}
