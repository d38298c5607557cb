// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release

// Release 0.5.0 begins a Talos upgrade, and is replaced while the second of three workers is upgraded.

import { TalosUpgradeStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { countReady, createLabeledCluster } from "../support/staged_fleet.ts";
import { RELEASES, releaseTest } from "./release.ts";
import { countChanges, NEXT, startRelease } from "./released_server.ts";
import { deepStrictEqual } from "node:assert/strict";
import { findResource } from "../../lib/cosi/typed.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";

await releaseTest(RELEASES["0.5.0"], async (source) => {
  await using cleanup = new AsyncDisposableStack();
  const { site: { server, state, machines, world }, ctl, install } = await startRelease(
    cleanup,
    source,
    4,
  );
  await createLabeledCluster(state, "shop", "shop", machines.map(({ uuid }) => uuid));
  await within(DEADLINE_MS, "the cluster is ready", async () => await countReady(state) === 1);
  const before = machines.map(countChanges);
  const countUpgraded = (): number =>
    machines.filter((each) => each.view().version === `v${NEXT}`).length;
  let killed: Promise<unknown> | undefined;
  for (const machine of machines) {
    // The machine has just booted its new system, and has not passed the health gate.
    cleanup.defer(machine.onChange(() => {
      if (countUpgraded() === 3) killed ??= server.end("SIGKILL");
    }));
  }
  await ctl(`cluster upgrade shop --talos ${NEXT} --wait 0`);
  await within(DEADLINE_MS, "the second worker boots the new version", () => killed !== undefined);
  await killed;
  deepStrictEqual(machines.map((each) => countChanges(each).upgrades).sort(), [0, 1, 1, 1]);

  install();
  await server.start();
  await within(DEADLINE_MS, "the upgrade ends", async () => {
    const status = await findResource(state, TalosUpgradeStatus, "shop");
    return status?.spec.phase === Phase.Done && countUpgraded() === machines.length;
  });
  await within(
    DEADLINE_MS,
    "no node is cordoned",
    () =>
      world.clusters().values().every(({ nodes }) =>
        nodes.list().every(({ unschedulable }) => !unschedulable)
      ),
  );
  deepStrictEqual(machines.map(countChanges), before.map((counts) => ({ ...counts, upgrades: 1 })));
}, "a half-finished Talos upgrade");
