// SPDX-License-Identifier: AGPL-3.0-or-later

/** Takes down the machines of a cluster that stores data. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { tearDownWithConsent } from "../../../server/changes/wipe_consent.ts";
import { LABEL_MACHINE_SET, LABEL_WORKER_ROLE } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { ClusterVolumeStatus } from "../../../resources/risk/cluster_volume_status.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { fullTest } from "../../support/full_tier.ts";
import { EXTENSION } from "../server/controllers.ts";
import { Disks } from "../world/disks.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import { IN_CLUSTER } from "../world/user.ts";
import { CLUSTER } from "../world/world.ts";

const SETS = { "one-a": ["spare-1"], "one-b": ["spare-2"], "one-c": ["spare-3", "spare-4"] };

async function addSets(fixture: Fixture): Promise<void> {
  const { user } = fixture.site;
  const labels = { ...IN_CLUSTER, [LABEL_WORKER_ROLE]: "" };
  for (const [set, names] of Object.entries(SETS)) {
    await user.put(MachineSet, set, { spec: {}, labels });
    for (const name of names) {
      const own = { ...labels, [LABEL_MACHINE_SET]: set };
      await user.put(MachineSetNode, fixture.machine(name).id, { spec: {}, labels: own });
    }
  }
  await fixture.wait(0.5);
  await fixture.ctl("cluster status one --wait");
}

fullTest(
  "one worker of three sets is down at a time in an upgrade, a patch, a repair and a removal, across crashes",
  async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 4 });
    const { site, site: { user }, world } = fixture;
    await addSets(fixture);
    const [broken, leaving] = [fixture.machine("spare-1"), fixture.machine("spare-3")];
    const listDown = (): Machine[] =>
      site.workers.filter(({ id, isReady }) => !isReady || world.nodes.get(id)?.isCordoned);
    site.onStep.push(() => {
      const down = listDown().map(({ id }) => id);
      if (down.length > 1) world.violate("budget", `down at once: ${down}`);
    });

    // The removal waits for the broken worker, whose repair must not wait for the removal.
    fixture.crashKubelet("spare-1");
    await fixture.wait(2);
    await fixture.ctl("cluster set one --deletion-protection off");
    fixture.losses.erasable.add(leaving.id);
    await tearDownWithConsent(world.state, refOf(MachineSetNode, leaving.id), "plan");
    await fixture.wait(1);
    match(world.get(MachineDisruption, leaving.id).spec.reason, /budget is used up/);
    const repair = { after: "1s", replaceAfter: "1h", rebootOnly: true };
    await user.edit(ClusterMaintenance, CLUSTER, { repair });
    await site.until("the repair starts", () => site.calls.to(broken, "reboot").length > 0);
    for (const set of Object.keys(SETS)) {
      const scope = { [LABEL_MACHINE_SET]: set };
      const [spec, labels] = [{ extensions: [EXTENSION] }, { ...IN_CLUSTER, ...scope }];
      await user.put(ExtensionsConfiguration, set, { spec, labels });
      await user.patch(`500-${set}`, "machine: {udev: {rules: ['1']}}", scope);
    }

    const crashedUnder = new Set<string>();
    const isFinished = (): boolean => {
      const [grant] = site.list(ClusterDisruptions).flatMap(({ spec }) => spec.grants);
      if (grant && crashedUnder.size < 3 && !crashedUnder.has(grant.disruption) && listDown()[0]) {
        crashedUnder.add(grant.disruption);
        site.server?.crashAfter(-1);
      }
      return site.list(MachineDisruption).length === 0 && listDown().length === 0 &&
        site.workers.length === 3 &&
        site.workers.every(({ config, schematic }) => config?.settings.udev === 1 && schematic);
    };
    await site.until("every operation has finished", isFinished, 120 * MINUTE_MS);
    deepStrictEqual([crashedUnder.size, leaving.config], [3, undefined]);
  },
);

function localVolume({ nodeName }: Machine): Tree {
  const matchFields = [{ key: "metadata.name", operator: "In", values: [nodeName] }];
  const nodeAffinity = { required: { nodeSelectorTerms: [{ matchFields }] } };
  return {
    metadata: { name: `pv-${nodeName}` },
    spec: { nodeAffinity, claimRef: { namespace: "shop", name: "db" } },
  };
}

Deno.test("plans name the local volumes that a machine loses, also while Kubernetes is down", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 1 });
  const { site, world } = fixture;
  const [plane, worker] = [fixture.machine("cp-1"), fixture.machine("worker-1")];
  const successor = fixture.machine("spare-1");
  successor.disks = new Disks(successor.id, ["Debian"]);
  site.extraControllers = [...site.extraControllers, "kubernetes.ClusterVolumeStatus"];
  world.objects.set("/api/v1/persistentvolumes", [plane, worker].map(localVolume));
  await fixture.restartServer();
  await fixture.wait(0.5);
  const volume = new RegExp(`: pv-${worker.nodeName} \\(shop/db\\)`);
  const removal = "cluster scale one --remove worker-1 --dry-run";
  match(await fixture.ctl("machine wipe worker-1 --dry-run"), volume);
  match(await fixture.ctl(removal), volume);
  const replacement = await fixture.ctl("machine replace worker-1 --with spare-1 --dry-run");
  match(replacement, /overwrites \/dev\/sda \(100 GB, an operating system on 2 part[^]*will wait/);
  match(replacement, volume);
  await fixture.ctl("backup create one");
  match(
    await fixture.ctl("backup restore one latest --dry-run"),
    new RegExp(`: pv-${plane.nodeName}`),
  );

  strictEqual(peekResource(world.state, ClusterVolumeStatus, CLUSTER)?.spec.volumes.length, 2);
  fixture.powerOff("cp-1");
  await fixture.wait(1);
  match(await fixture.ctl(removal), new RegExp(`last answered.*${volume.source}`));
});
