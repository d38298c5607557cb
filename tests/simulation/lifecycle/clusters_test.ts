// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows new clusters from their creation on: their statuses, and their failure domains. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { refOf, type ResourceType, type SpecOf } from "../../../lib/cosi/resource.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ConditionType,
  ControlPlaneStatusSpec_Condition_Status as ConditionStatus,
  MachineSetPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane.ts";
import { MachineSetStatus } from "../../../resources/cluster/machine_set_statuses.ts";
import { fullTest } from "../../support/full_tier.ts";
import type { Fixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { startWithSpares, VERSIONS } from "./new_clusters.ts";

const CREATE = `cluster create two --talos ${VERSIONS.talos} --kubernetes ${VERSIONS.kubernetes}`;

/** One version of a status, and the state of the machine when it was written. */
interface Moment<T extends ResourceType> {
  readonly spec: SpecOf<T>;
  readonly isReady: boolean;
  readonly runsEtcd: boolean;
  readonly config: string;
}

/** Records every version of a status, until the state is closed. */
async function record<T extends ResourceType>(
  { world }: Fixture,
  machine: Machine,
  type: T,
  id: string,
): Promise<Moment<T>[]> {
  const moments: Moment<T>[] = [];
  const watch = await world.state.watchKind(
    { namespace: type.namespace, type: type.type },
    new AbortController(),
  );
  const follow = async (): Promise<void> => {
    for await (const events of watch) {
      for (const { type: what, resource } of events) {
        if (what !== "created" && what !== "updated" || resource.metadata.id !== id) continue;
        moments.push({
          spec: resource.decode(type.schema) as SpecOf<T>,
          isReady: machine.isReady,
          runsEtcd: machine.member?.isRunning === true,
          config: machine.config?.text ?? "",
        });
      }
    }
  };
  follow().catch(() => {});
  return moments;
}

function isEtcdReady({ spec }: Moment<typeof ControlPlaneStatus>): boolean {
  return spec.conditions.some(({ type, status }) =>
    type === ConditionType.Etcd && status === ConditionStatus.Ready
  );
}

function listPhases(moments: readonly { readonly spec: { readonly phase: number } }[]): number[] {
  return [...new Set(moments.map(({ spec }) => spec.phase))];
}

Deno.test("statuses reflect a machine's state, from its creation to its removal", async (t) => {
  await using fixture = await startWithSpares(1);
  const { site, world, losses } = fixture;
  const machine = fixture.machine("spare-1");
  const machines = await record(fixture, machine, ClusterMachineStatus, machine.id);
  const sets = await record(fixture, machine, MachineSetStatus, "two-control-planes");
  const planes = await record(fixture, machine, ControlPlaneStatus, "two-control-planes");
  const clusters = await record(fixture, machine, ClusterStatus, "two");
  const step = (name: string, run: () => Promise<void>): Promise<boolean> => {
    for (const moments of [machines, sets, planes, clusters]) moments.length = 0;
    return t.step(name, run);
  };
  const isReady = (): boolean => world.get(ClusterStatus, "two").spec.ready;

  await step("nothing is ready before the new machine is", async () => {
    await fixture.ctl(`${CREATE} --control-planes ${machine.id}`);
    ok(isReady());
    ok(machines.every(({ spec, isReady }) => !spec.ready || isReady));
    deepStrictEqual(listPhases(sets), [MachineSetPhase.ScalingUp, MachineSetPhase.Running]);
    deepStrictEqual(listPhases(clusters), [Phase.SCALING_UP, Phase.RUNNING]);
    ok(clusters.every(({ spec, runsEtcd }) => !spec.kubernetesAPIReady || runsEtcd));
    deepStrictEqual(
      new Set(planes.filter(isEtcdReady).map(({ runsEtcd }) => runsEtcd)),
      new Set([true]),
    );
  });

  await step("a reboot makes the statuses not ready, but their phase stays running", async () => {
    machine.reboot();
    await site.until("the status knows of the reboot", () => !isReady());
    await site.until("the cluster is ready", isReady);
    ok(machines.some(({ spec }) => !spec.ready));
    deepStrictEqual(listPhases(sets), [MachineSetPhase.Running]);
    deepStrictEqual(listPhases(clusters), [Phase.RUNNING]);
    ok(clusters.some(({ spec }) => !spec.ready && !spec.controlplaneReady));
    ok(planes.some((moment) => !isEtcdReady(moment)));
  });

  await step("with a pending patch, the machine is up to date only once it has it", async () => {
    losses.acceptsOutage = true;
    await fixture.ctl("patch create a -c two -f FILE --wait", "machine: {udev: {rules: ['1']}}");
    const first = machines.findIndex(({ spec }) => !spec.configUpToDate);
    ok(first >= 0);
    const current = machines.slice(first).filter(({ spec }) => spec.ready && spec.configUpToDate);
    ok(current.length > 0);
    ok(current.every(({ config, isReady }) => isReady && config.includes("udev")));
    ok(clusters.some(({ spec }) => !spec.ready));
  });

  await step("nothing that is being deleted is ready", async () => {
    losses.erasable.add(machine.id);
    await fixture.ctl("cluster set two --deletion-protection off");
    await world.state.teardown(refOf(Cluster, "two"));
    await site.until("the machine is in maintenance", () => machine.stage === "maintenance");
    ok(!machines.some(({ spec }) => spec.isRemoved && spec.ready));
    const destroying = clusters.filter(({ spec }) => spec.phase === Phase.DESTROYING);
    deepStrictEqual(new Set(destroying.map(({ spec }) => spec.ready)), new Set([false]));
  });
});

/** In the order of their IDs, so that a pick without domains would take one rack first. */
const PLACES = ["plane a", "plane a", "plane b", "worker a", "worker a", "worker a", "worker b"];

fullTest("a cluster spreads over its racks, and names the rack that holds its quorum", async () => {
  const spareAt = (fixture: Fixture, at: number): Machine => fixture.machine(`spare-${at + 1}`);
  await using fixture = await startWithSpares(PLACES.length, (fixture) => {
    for (const [at, place] of PLACES.entries()) {
      const [use = "", rack = ""] = place.split(" ");
      spareAt(fixture, at).labels = { use, rack };
    }
  });
  const machines = PLACES.map((_, at) => spareAt(fixture, at));
  const placesOf = (test: (machine: Machine) => unknown): string[] =>
    PLACES.filter((_, at) => test(spareAt(fixture, at)));

  const warning = /he loss of rack=a costs etcd its quorum, because 2 of the 3/;
  const plan = await fixture.ctl(
    `${CREATE} --failure-domain rack --control-planes 3 --control-plane-selector use=plane ` +
      "--workers 3 --selector use=worker --vip 10.0.0.100 --interface eth0",
  );
  match(plan.replace(/\s+/g, " "), warning);
  match((await fixture.attempt("doctor")).output.replace(/\s+/g, " "), warning);
  deepStrictEqual(
    placesOf(({ config }) => config?.text.includes("Layer2VIPConfig")),
    PLACES.slice(0, 3),
  );
  deepStrictEqual(placesOf(({ stage }) => stage === "maintenance"), ["worker a"]);

  for (const { id } of machines) fixture.losses.erasable.add(id);
  const shrinking = await fixture.ctl("cluster scale two --workers 2");
  const isWiped = (machine: Machine): boolean => fixture.site.calls.to(machine, "wipe").length > 0;
  deepStrictEqual(placesOf(isWiped), ["worker a"]);
  strictEqual(shrinking.includes(machines.find(isWiped)?.hostname ?? "none"), true, shrinking);
});
