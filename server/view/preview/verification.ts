// SPDX-License-Identifier: AGPL-3.0-or-later

/** Announces how a rollout tests a change, and what it cannot test. @module */

import { distinctMessages, listedNames } from "../../../lib/base/words.ts";
import { isDispensable, probeKindsOf } from "../../../controllers/safety/probes/deferred.ts";
import { isSkipped } from "../../../controllers/safety/probes/results.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterProbeStatus } from "../../../resources/config/config_verification.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { needsCanaryReboot } from "../../../talos/config/effects/settings.ts";
import { nameSettings } from "../../../talos/config/effects/warnings.ts";
import { type Effect, type PreviewContext, stayingIn } from "./context.ts";
import type { Difference } from "./differences.ts";

type Answered = Difference & { readonly reboot: Reboot };

const PROBES: Readonly<Record<ProbeKind, string>> = {
  dns: "DNS lookups",
  time: "a time query",
  container: "a new container",
  pull: "image pulls",
  connect: "new connections from other machines",
  network: "pods that use the pod network, Services and DNS",
};

/** The canary, its probes and its reboot, for each cluster. */
export function predictVerification(
  context: PreviewContext,
  differences: readonly Answered[],
): Effect[] {
  return [...Map.groupBy(differences, ({ cluster }) => cluster)].flatMap(([cluster, own]) => [
    ...predictProbes(context, cluster, own),
    ...predictReboots(context, cluster, own),
  ]);
}

/** What the checks of the machines that some effects restart will not test, as far as is known. */
export function predictUntested({ after }: PreviewContext, effects: readonly Effect[]): Effect[] {
  const changes = effects.filter(({ ref, weight, machines = [] }) =>
    ref.type === Cluster.type && machines.length > 0 &&
    (weight === Weight.RESTART || weight === Weight.REBOOTS)
  );
  return [...Map.groupBy(changes, ({ ref }) => ref.id)].flatMap(([cluster, own]) => {
    const members = own.flatMap(({ machines = [] }) => machines)
      .flatMap((id) => peekResource(after, ClusterMachineStatus, id) ?? []);
    const sets = new Set(members.map(({ metadata }) => metadata.labels[LABEL_MACHINE_SET]));
    const { untested = [] } = peekResource(after, ClusterProbeStatus, cluster)?.spec ?? {};
    const causes = distinctMessages(
      untested.filter(({ machineSet }) => sets.has(machineSet)).flatMap(({ causes }) => causes),
    );
    const text = members.length > 0 && !members.some(({ spec }) => spec.ready)
      ? "The pod network stays untested: none of the changed nodes is ready."
      : causes.length > 0 &&
        `Untested in the last change, and probably in this one: ${listedNames(causes, 2)}.`;
    return text ? { ref: refOf(Cluster, cluster), text } : [];
  });
}

function predictProbes(context: PreviewContext, cluster: string, own: Answered[]): Effect[] {
  const { after } = context;
  const skipped = peekResource(after, ClusterMaintenance, cluster)?.spec.skippedProbes ?? [];
  const changes = own.flatMap(({ settings = [] }) => settings).filter(({ effect }) =>
    !effect.isInert
  );
  const kinds = probeKindsOf(changes);
  const { run = [], off = [] } = Object.groupBy(
    kinds,
    (kind) => isSkipped(kind, skipped) ? "off" : "run",
  );
  const [ref, names] = [refOf(Cluster, cluster), nameSettings(changes)];
  const list = new Intl.ListFormat("en").format(run.map((kind) => PROBES[kind]));
  const tests = `Tests the change of ${names} on one machine first, with ${list}.`;
  const skips = `The change of ${names} is not fully tested: the cluster skips the probes ${
    off.join(", ")
  }.`;
  return [
    ...run.length === 0 ? [] : [{ ref, weight: Weight.NOTHING, text: tests }],
    ...off.length === 0 ? [] : [{ ref, text: skips }],
  ];
}

function predictReboots(context: PreviewContext, cluster: string, own: Answered[]): Effect[] {
  const { after } = context;
  const found = own.filter(({ reboot }) => reboot !== Reboot.YES).flatMap(
    ({ settings = [], members }) => {
      const id = members[0]?.metadata.id ?? "";
      const version = peekResource(after, MachineStatus, id)?.spec.talosVersion ?? "";
      return settings.filter((change) => needsCanaryReboot(change, version))
        .map((change) => ({ ...change, members }));
    },
  );
  if (found.length === 0) return [];
  const isEnabled = peekResource(after, RiskPolicy, RISK_POLICY_ID)?.spec.canaryReboots === true;
  const controlPlanes = stayingIn(context, cluster).filter(({ metadata }) =>
    isControlPlane(metadata)
  ).flatMap(({ metadata }) => peekResource(after, ClusterMachineStatus, metadata.id) ?? []);
  const changes = Map.groupBy(
    found,
    ({ id, before, after }) => JSON.stringify([id, before, after]),
  );
  const { tested = [], untested = [] } = Object.groupBy(changes.values(), (same) => {
    const hasCanary = same.flatMap(({ members }) => members)
      .some(({ metadata }) => isDispensable(isControlPlane(metadata), controlPlanes));
    return isEnabled && hasCanary ? "tested" : "untested";
  });
  const ref = refOf(Cluster, cluster);
  // Changes that go to the same machines share a canary.
  const canaries = new Set(
    tested.map((same) =>
      same.flatMap(({ members }) => members.map(({ metadata }) => metadata.id)).join()
    ),
  ).size;
  const reboots =
    `Reboots ${canaries === 1 ? "one machine" : `up to ${canaries} machines`} first, as a ` +
    `canary: only a boot can test the change of ${nameSettings(tested.flat())}.`;
  const warning = `Only a boot can test the change of ${nameSettings(untested.flat())}, and ` +
    (isEnabled
      ? "a reboot would take the Kubernetes API down. Reboot the machine while you can still undo the change."
      : "canary reboots are off (risks.canaryReboots). Reboot one machine while you can still undo the change.");
  return [
    ...tested.length === 0 ? [] : [{ ref, weight: Weight.REBOOTS, text: reboots }],
    ...untested.length === 0 ? [] : [{ ref, text: warning }],
  ];
}
