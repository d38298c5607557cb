// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies bootstrap manifests after a Kubernetes upgrade. By default only those of kube-proxy, which
 * must follow the API server. Objects are never pruned, because the diff is not reviewed.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one, quiet, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { CallOptions, Plan } from "../../../lib/cosi/plan.ts";
import {
  StagedCluster_State as State,
  type StagedManifestSyncSpec_Sync as Sync,
  StagedManifestSyncSpec_SyncSchema as SyncSchema,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  StagedManifestSync,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import {
  BOOTSTRAP_DRY_RUN,
  BOOTSTRAP_INPUTS,
  readBootstrapManifests,
} from "../../kubernetes/manifests/bootstrap.ts";
import type { ManifestApi } from "../../../adapters/kubernetes/manifests/manifest_api.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import type { KubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import { syncOf } from "./cluster_progress.ts";

/** The dependencies of manifest steps. */
export interface ManifestPorts {
  readonly clock: Clock;
  readonly manifests: Pick<ManifestApi, "sync" | "isRolledOut">;
  readonly kubernetesCalls: KubernetesCalls;
}

interface Call extends ManifestPorts, CallOptions {
  readonly reader: ReaderOf<typeof BOOTSTRAP_INPUTS>;
  readonly all: boolean;
}

const POLL_MS = 3_000;

/** It is separate from the staged upgrade's controller, which must never wait for a cluster. */
export function stagedManifestsController(ports: ManifestPorts, advance = advanceSync): Controller {
  return defineController({
    name: "upgrade.StagedManifestsController",
    primary: StagedUpgrade,
    inputs: { ...BOOTSTRAP_INPUTS, current: quiet(one(StagedManifestSync)) },
    output: StagedManifestSync,
    gather: (_status, reader) => Promise.resolve({ reader }),
    plan: ({ spec }, { current }): Plan<typeof StagedManifestSync, Sync[]> => {
      const syncs = clustersIn(spec, State.UPGRADING).flatMap((cluster) => {
        const { name, steps, step, stepStartedMs } = cluster;
        if (steps[step]?.kind !== Kind.MANIFESTS || stepStartedMs === 0) return [];
        return syncOf(cluster, current?.spec.syncs) ??
          create(SyncSchema, { cluster: name, stepStartedMs });
      });
      const work = syncs.length > 0 && { action: syncs, retryAfterMs: POLL_MS };
      return { kind: "write", spec: {}, ...work };
    },
    act: async ({ spec }, syncs, { facts: { reader }, signal }) => {
      const call = { ...ports, reader, signal, all: spec.settings?.allManifests ?? false };
      const next = (sync: Sync) =>
        advance({ ...sync, error: "" }, call)
          .catch((error) => ({ ...sync, error: formatError(error) }));
      return { syncs: await Promise.all(syncs.map((sync) => sync.isDone ? sync : next(sync))) };
    },
  });
}

/** Applies the manifests unless that is done, and checks their rollout. */
export async function advanceSync(sync: Sync, call: Call): Promise<Sync> {
  const { reader, manifests, kubernetesCalls: calls, signal } = call;
  const { target, wanted } = await readBootstrapManifests(sync.cluster, reader, calls, signal);
  const chosen = wanted.filter(({ name }) => call.all || /^kube-proxy(?:-|$)/.test(name));
  const isDryRun = sync.appliedMs > 0;
  const options = { ...BOOTSTRAP_DRY_RUN, isDryRun, leftovers: "keep" } as const;
  const outcomes = await Array.fromAsync(manifests.sync(target, chosen, options, signal));
  const error = outcomes.find(({ error }) => error !== undefined)?.error;
  if (error !== undefined) return { ...sync, error };
  const appliedMs = sync.appliedMs || call.clock.nowMs();
  // Unchanged objects are awaited too: an earlier attempt may have applied them.
  const own = outcomes.filter(({ managedBy }) => managedBy === undefined);
  for (const { ref } of own.filter(({ ref }) => /^(?:Deployment|DaemonSet)$/.test(ref.kind))) {
    if (await manifests.isRolledOut(target, ref, signal)) continue;
    return { ...sync, appliedMs, rollingOut: formatObjectName(ref) };
  }
  const pending = (await Array.fromAsync(manifests.sync(target, wanted, BOOTSTRAP_DRY_RUN, signal)))
    .filter(({ change }) => change !== "none").map(({ ref }) => formatObjectName(ref));
  return { ...sync, isDone: true, pending };
}
