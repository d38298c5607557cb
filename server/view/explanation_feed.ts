// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows why resources are not where they should be, with equal reasons added up. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { isSameBytes } from "../../base/bytes.ts";
import { CodedError } from "../../base/errors.ts";
import { type Ref, refOf } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { type ExplainQuery, MachineState, UpdateSchema } from "../../proto/gen/batuta/view_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import {
  causesOf,
  type Explanation,
  renderExplanation,
} from "../../resources/explain/explanation.ts";
import { renderNextSteps } from "../../resources/explain/next_step.ts";
import { Walk } from "../../resources/explain/walk.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { encodeMessage } from "../../rpc/grpc/service.ts";
import type { Gate } from "../api/gate.ts";
import { findRow, generalReason, MACHINE_TYPES, type Row } from "./fleet/row.ts";
import { obstaclesOf } from "./obstacles.ts";
import { type Feed, type Outlet, Pacer } from "./outlet.ts";
import { createSight, readRef } from "./sight.ts";
import { type WatchedGround, watchGround } from "./watched_ground.ts";

const MAX_REFS = 10_000;
const MAX_DEPENDENTS = 500;
const MAX_TEXT = 32_768;
/** An explanation takes a tenth of the thread, unless it would grow old by that. */
const REST_FACTOR = 9;
const LONGEST_REST_MS = 5_000;

/** Checks a query. */
export function explanationFeed(
  { gate, state }: { readonly gate: Gate; readonly state: StateCore },
  query: ExplainQuery,
  outlet: Outlet,
): Feed {
  const { caller, signal, clock } = outlet;
  if (query.refs.length > MAX_REFS) {
    throw new CodedError(
      "invalidArgument",
      `Cannot explain ${query.refs.length} resources at once: the limit is ${MAX_REFS}`,
    );
  }
  const refs = query.refs.map(readRef);
  gate.allow(caller, "watch", ControllerWait);
  // "Nothing waits" would be a wrong answer about what one may not see.
  if (refs.length === 1 && refs[0] !== undefined) gate.allow(caller, "watch", refs[0]);
  const pacer = new Pacer();
  const begin = watchGround(state, signal, pacer.wake);
  let sent: Uint8Array = new Uint8Array();
  return () =>
    pacer.run(outlet, async () => {
      const nowMs = clock.nowMs();
      const sight = createSight(gate, state, caller);
      const rowOf = (id: string): Row | undefined =>
        typeof sight.look(refOf(MachineStatus, id)) === "string"
          ? undefined
          : findRow(state, id, nowMs);
      const { trees, omitted } = await explainAll(refs, await begin(sight), rowOf, nowMs);
      const value = { obstacles: await obstaclesOf(trees, rowOf), text: textOf(trees), omitted };
      const update = encodeMessage(UpdateSchema, { content: { case: "explanation", value } });
      const restMs = Math.min(LONGEST_REST_MS, REST_FACTOR * (clock.nowMs() - nowMs));
      if (!isSameBytes(update, sent)) await outlet.send(sent = update);
      return restMs;
    });
}

async function explainAll(
  refs: readonly Ref[],
  ground: WatchedGround,
  rowOf: (id: string) => Row | undefined,
  nowMs: number,
): Promise<{ trees: Explanation[]; omitted: number }> {
  const walk = new Walk(ground, nowMs, MAX_DEPENDENTS);
  const trees: Explanation[] = [];
  let omitted = 0;
  for (const ref of refs) {
    if (ground.isSpent() || await ground.look(ref) === "hidden") {
      omitted++;
      continue;
    }
    const row = MACHINE_TYPES.has(ref.type) ? rowOf(ref.id) : undefined;
    if (row === undefined) {
      trees.push(await walk.resource(ref));
      continue;
    }
    // The look has it watched.
    await ground.look(refOf(ClusterMachineStatus, ref.id));
    if (refs.length === 1 || row.reason !== "") trees.push(await explainMachine(row, walk, ground));
  }
  return { trees, omitted };
}

/** All parts of a machine, and the reason of its row where no controller gives that. */
async function explainMachine(row: Row, walk: Walk, ground: WatchedGround): Promise<Explanation> {
  const { metadata: { id }, name, reason } = row;
  const because: Explanation[] = [];
  for (const type of [ClusterMachine, MachineSetNode, MachineStatus, Machine, Link]) {
    if (typeof await ground.look(refOf(type, id)) === "string") continue;
    const part = await walk.resource(refOf(type, id));
    if (!part.isAtRest) because.push(part);
  }
  const tree = {
    text: `machine "${name || id}": ${row.stage}`,
    ref: refOf(MachineStatus, id),
    because,
    isAtRest: true,
  };
  const isSaid = causesOf(tree).some(({ end }) =>
    generalReason(end.wait?.reason ?? "", id, name).includes(reason)
  );
  if (reason === "" || isSaid) return tree;
  const wait = create(ControllerWait.schema, {
    itemId: id,
    reason,
    since: timestampFromMs(row.sinceMs),
  });
  return {
    ...tree,
    because: [
      { text: reason, because: [], wait, isFault: row.state === MachineState.NEEDS_YOU },
      ...because,
    ],
  };
}

function textOf(trees: readonly Explanation[]): string {
  let text = "";
  for (const tree of trees) {
    text += renderExplanation(tree) + renderNextSteps(tree);
    if (text.length > MAX_TEXT) return `${text.slice(0, text.lastIndexOf("\n", MAX_TEXT))}\n…\n`;
  }
  return text;
}
