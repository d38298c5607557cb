// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Asks every machine where it runs, by trying the credentials of each cluster.
 *
 * The check of a free machine ends when it answers in maintenance mode, and that of a member when
 * the cluster's check has compared it. Any other answer waits for a user.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { instantMs } from "../../lib/cosi/resource.ts";
import { listenedMs, momentOf } from "../../lib/base/listening.ts";
import { allocationKey } from "../../controllers/machines/inventory/static_machine.ts";
import { targetOf } from "../../controllers/shared/talos_target.ts";
import { formatError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import {
  type MachineRestoreCheckSpec,
  MachineRestoreCheckSpec_Answer as Answer,
} from "../../proto/gen/batuta/durability_pb.ts";
import {
  isUnlisted,
  MachineRestoreCheck,
  RestoreCheck,
} from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_STATIC_MACHINE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { correctStage } from "./stale_stage.ts";
import { editCheck } from "./check_store.ts";
import type { RestoreCheckOptions } from "./read_back.ts";
import { continueReadoption } from "./readoption.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { InfraMachineConfig } from "../../resources/provider/infra_machine.ts";
import { isRefusal } from "../sessions/talos_cache.ts";

type Found = Pick<
  MachineRestoreCheckSpec,
  "answer" | "cluster" | "isControlPlane" | "etcdMemberId"
>;

const READS_AT_ONCE = 64;
/** The backup may show a boot of the machine that has ended, and never answers. */
const CALL_MS = 10_000;
const RETRY_MS = 2_000;
const REREAD_MS = 30_000;
/** A running machine reconnects within this time, even if the backup has another key of it. */
const RECONNECT_MS = 10 * 60_000;

const NO_CLUSTER = { cluster: "", isControlPlane: false, etcdMemberId: 0n };
const IN_MAINTENANCE: Found = { ...NO_CLUSTER, answer: Answer.MAINTENANCE };

/** Whether a machine has a check, or may own an unknown etcd member or Node. */
export function needsCheck(state: StateView, id: string): boolean {
  if (peekResource(state, MachineRestoreCheck, id) !== undefined) return true;
  return state.snapshot(RestoreCheck).length > 0 &&
    peekResource(state, MachineSetNode, id) === undefined;
}

/** Returns the next step of a machine's check, which resolves to the delay before the one after it. */
export function createMachineCheck(
  options: RestoreCheckOptions,
): (id: string, signal: AbortSignal) => Promise<number | undefined> {
  const { state, clock } = options;
  const inTurn = createKeyedLock(READS_AT_ONCE);
  return async (id, signal) => {
    if (!needsCheck(state, id)) return;
    const check = peekResource(state, MachineRestoreCheck, id);
    if (check && isObsolete(state, check)) {
      return void await removeResource(state, MachineRestoreCheck, id);
    }
    if (check?.spec.readoptInto) {
      await continueReadoption(state, check);
      return RETRY_MS;
    }
    const machine = peekResource(state, Machine, id);
    if (machine?.spec.connected) {
      const snapshot = peekResource(state, MachineStatusSnapshot, id);
      const found = await inTurn("", () => askMachine(machine, options, signal)).catch(formatError);
      signal.throwIfAborted();
      if (typeof found !== "string") {
        await correctStage(state, id, snapshot, found.answer === Answer.MAINTENANCE);
      }
      const isCurrent =
        peekResource(state, MachineRestoreCheck, id)?.metadata.version === check?.metadata.version;
      if (!isCurrent || !needsCheck(state, id)) return RETRY_MS;
      if (typeof found !== "string") return await recordAnswer(state, id, found);
      if (check && check.spec.error === "") {
        await replaceResource(state, MachineRestoreCheck, check, {
          spec: { ...check.spec, error: found },
        });
      }
      return RETRY_MS;
    }
    const mayBeSwitchedOff = LABEL_STATIC_MACHINE in (machine?.metadata.labels ?? {}) &&
      peekResource(state, ClusterMachine, id) === undefined;
    if (check === undefined || !mayBeSwitchedOff) return;
    const silentMs = listenedMs(momentOf(clock), instantMs(check.metadata.created));
    const leftMs = check.spec.answer === Answer.NONE ? RECONNECT_MS - silentMs : 0;
    return leftMs > 0 ? leftMs : void await leaveToUser(state, check);
  };
}

/**
 * A static provider switches free machines off, and leaves them off during their check. Such a
 * machine looks like a member that is down, so only a user can tell, by uncordoning or accepting it.
 */
async function leaveToUser(
  state: StateCore,
  check: Resource<typeof MachineRestoreCheck>,
): Promise<void> {
  const { metadata: { id }, spec } = check;
  const config = peekResource(state, InfraMachineConfig, id);
  if (spec.answer === Answer.NONE) {
    if (config) {
      await replaceResource(state, InfraMachineConfig, config, {
        spec: { ...config.spec, cordoned: true },
      });
    }
    await replaceResource(state, MachineRestoreCheck, check, {
      spec: { ...spec, answer: Answer.SILENT },
    });
  } else if (spec.answer === Answer.SILENT && config?.spec.cordoned === false) {
    await recordAnswer(state, id, IN_MAINTENANCE);
  }
}

/** Whether the machine was removed from its set, or from the server, after the restore. */
function isObsolete(
  state: StateView,
  { metadata: { id }, spec }: Resource<typeof MachineRestoreCheck>,
): boolean {
  const node = peekResource(state, MachineSetNode, id)?.metadata;
  // An adoption reads its machines itself.
  if (isImporting(peekResource(state, Cluster, node?.labels[LABEL_CLUSTER] ?? "")?.metadata)) {
    // Only the check keeps a static provider from wiping a machine that has left its former set.
    const isStatic = LABEL_STATIC_MACHINE in
      (peekResource(state, Machine, id)?.metadata.labels ?? {});
    return !isStatic || peekResource(state, ClusterMachine, id) !== undefined;
  }
  if (spec.allocation !== "") return spec.allocation !== (node && allocationKey(node));
  return [node, peekResource(state, Link, id), peekResource(state, Machine, id)].every((each) =>
    !each
  );
}

async function askMachine(
  machine: Resource<typeof Machine>,
  { state, talos }: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<Found> {
  const { id } = machine.metadata;
  const likely = peekResource(state, MachineRestoreCheck, id)?.spec.cluster ||
    peekResource(state, MachineSetNode, id)?.metadata.labels[LABEL_CLUSTER];
  const configs = listResources(state, TalosConfig).toSorted((a, b) =>
    Number(b.metadata.id === likely) - Number(a.metadata.id === likely)
  );
  for (const talosConfig of configs.length > 0 ? configs : [undefined]) {
    const target = targetOf(machine, {
      clusterMachine: undefined,
      link: peekResource(state, Link, id),
      talosConfig,
    });
    try {
      const membership = await talos.readMembership(target, { signal, timeoutMs: CALL_MS });
      if (membership === undefined) return IN_MAINTENANCE;
      return { ...membership, answer: Answer.MEMBER, cluster: talosConfig?.metadata.id ?? "" };
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }
  return { ...NO_CLUSTER, answer: Answer.UNKNOWN_CLUSTER };
}

async function recordAnswer(
  state: StateCore,
  id: string,
  found: Found,
): Promise<number | undefined> {
  const node = peekResource(state, MachineSetNode, id)?.metadata;
  const earlier = peekResource(state, MachineRestoreCheck, id)?.spec;
  const wasFree = node === undefined ||
    earlier?.answer === Answer.NONE && earlier.allocation === "";
  if (found.answer === Answer.MAINTENANCE && wasFree) {
    return void await removeResource(state, MachineRestoreCheck, id);
  }
  const spec = create(MachineRestoreCheck.schema, found);
  // The check of a machine that has moved outlasts its former membership.
  const hasMoved = isUnlisted(spec, node) || found.answer === Answer.UNKNOWN_CLUSTER;
  if (node !== undefined && !hasMoved) spec.allocation = allocationKey(node);
  const labels = found.cluster === "" ? {} : { [LABEL_CLUSTER]: found.cluster };
  await putResource(state, MachineRestoreCheck, { id, spec, labels });
  // The cluster's check may have ended while the machine was off. An edit copies all its machines.
  const needsEdit = hasMoved || peekResource(state, RestoreCheck, found.cluster) === undefined;
  if (needsEdit && peekResource(state, Cluster, found.cluster)?.metadata.phase === "running") {
    await editCheck(state, found.cluster, (check) => {
      if (isUnlisted(spec, node) && !check.unlisted.includes(id)) check.unlisted.push(id);
    });
  }
  return REREAD_MS;
}
