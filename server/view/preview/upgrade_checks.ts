// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the pre-checks of a Kubernetes upgrade on the previewed configurations. @module */

import { readMembers } from "../../../controllers/kubernetes/upgrade/members.ts";
import { checkUpgrade } from "../../../controllers/kubernetes/upgrade/pre_checks.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { createOverlay } from "../../api/overlay.ts";
import {
  changesToTypes,
  derive,
  type Effect,
  type PreviewContext,
  readerOf,
  stayingIn,
} from "./context.ts";

/** The time for the lists of objects, in ms. */
const LOOKUP_MS = 5_000;

/**
 * One warning for each problem. The write is harmless, because the upgrade runs the same checks and
 * waits. Expects the new configurations in the overlay, so that a fix in the same change counts.
 */
export async function predictUpgradeChecks(context: PreviewContext): Promise<Effect[]> {
  const { before, after, pause, kubernetes } = context;
  const predicted: Effect[] = [];
  for (const { ref } of changesToTypes(context, Cluster)) {
    const [from, to] = [before, after].map((state) => peekResource(state, Cluster, ref.id)?.spec);
    const rollout = peekResource(before, KubernetesRollout, ref.id)?.spec;
    if (from === undefined || to === undefined || rollout === undefined) continue;
    const target = to.kubernetesVersion;
    if (target === from.kubernetesVersion || target === rollout.version) continue;
    const state = createOverlay(after);
    const staying = new Set(stayingIn(context, ref.id).map(({ metadata }) => metadata.id));
    // Kubernetes is upgraded after Talos.
    for (const id of from.talosVersion === to.talosVersion ? [] : staying) {
      derive(state, MachineStatus, id, { spec: { talosVersion: to.talosVersion } });
    }
    const plain = readerOf(state);
    const reader: Reader<ResourceType> = {
      ...plain,
      find: (type, id) => pause().then(() => plain.find(type, id)),
    };
    const members = await readMembers(ref.id, rollout, { nodes: [], pods: [] }, reader);
    const { problems } = await checkUpgrade({
      cluster: ref.id,
      rollout: { ...rollout, target },
      members: members.filter(({ id }) => staying.has(id)),
      reader,
      kubernetes: kubernetes ?? { list: () => Promise.resolve([]) },
      signal: AbortSignal.timeout(LOOKUP_MS),
    });
    predicted.push(...problems.map((problem) => ({
      ref,
      text: `The upgrade to Kubernetes ${target} will wait for its pre-checks: ${problem}.`,
    })));
  }
  return predicted;
}
