// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { hasRenamedDisk } from "../../changes/plan.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_AVAILABLE,
  LABEL_CONNECTED,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { CLUSTER, MACHINE, WORKER } from "../../api/testing_rules.ts";
import { put } from "../../changes/testing.ts";
import { startPool, uuid } from "./testing_pool.ts";
import { refusalOf, startOperations } from "./testing_run.ts";

const LABELS = { ...WORKER, [CLUSTER]: "other" };
const FREE = { [LABEL_CONNECTED]: "", [LABEL_AVAILABLE]: "", [LABEL_READY_TO_USE]: "" };

function scale(value: { add?: string[]; remove?: string[]; workers?: number }) {
  return { operation: { case: "scale", value: { cluster: "other", ...value } } } as const;
}

/** A free machine with a Ceph disk and a larger, empty disk. */
async function start() {
  const site = await startOperations();
  const report = (serial: string, labels = {}, kernelCmdline = "") =>
    putResource(site.state, MachineStatus, {
      id: MACHINE,
      labels: { ...FREE, ...labels },
      spec: {
        talosVersion: "v1.12.9",
        connected: true,
        maintenance: true,
        kernelCmdline,
        network: { hostname: "spare" },
        hardware: {
          blockdevices: [
            { devPath: "/dev/sda", size: 9_000_000_000n, content: { summary: "Ceph bluestore" } },
            {
              devPath: "/dev/sdb",
              size: 20_000_000_000n,
              model: "PM893",
              serial,
              content: { kind: Kind.EMPTY },
            },
          ],
        },
      },
    });
  await report("first");
  await putResource(site.state, Link, { id: MACHINE, spec: { connected: true } });
  const spec = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };
  strictEqual(
    await site.apply(
      put(Cluster, "other", { spec }),
      put(MachineSet, "other-workers", { spec: {}, labels: LABELS }),
    ),
    "",
  );
  /** A request to add the machine that accepts the risks of its plan, and the plan's fingerprint. */
  const reviewAddition = async () => {
    const request = scale({ add: [MACHINE] });
    const { plan } = await site.run({ ...request, dryRun: true });
    const acceptRisks = plan?.preview?.risks.map(({ id }) => id) ?? [];
    return { ...request, acceptRisks, fingerprint: plan?.fingerprint ?? "" };
  };
  return { ...site, report, reviewAddition };
}

Deno.test("an Operator of one cluster finds a free machine, and sees its name and disk", async () => {
  await using site = await start();
  for (const value of [{ workers: 1 }, { add: ["Spare"] }, { add: [MACHINE] }]) {
    const { plan } = await site.run({ ...scale(value), dryRun: true }, "other");
    const [action] = plan?.preview?.actions ?? [];
    match(action?.text ?? "", /overwrites \/dev\/sdb \(PM893, 20 GB, no known format\)/);
    deepStrictEqual([action?.machines, plan?.hostnames[MACHINE]], [[MACHINE], "spare"]);
  }
  await rejects(site.run(scale({ add: ["spar"] }), "other"), /did you mean "spare"/);
});

Deno.test("a reviewed plan is refused if another disk has taken the path", async () => {
  await using site = await start();
  await site.apply(put(MachineInstallDiskConfig, MACHINE, { spec: { disk: "/dev/sdb" } }));
  const request = await site.reviewAddition();
  await site.report("second");
  match(refusalOf(await site.run(request)), /has changed/);
  await site.report("first");
  strictEqual(refusalOf(await site.run(request)), "");
});

Deno.test("a class may take an equal machine after its plan, but not another disk", async () => {
  await using pool = await startPool();
  const report = (number: number, ...kinds: Kind[]) =>
    putResource(pool.state, MachineStatus, {
      id: uuid(number),
      labels: { [LABEL_READY_TO_USE]: "", ...kinds.length > 0 && { rack: "" } },
      spec: {
        talosVersion: "v1.12.9",
        connected: true,
        maintenance: true,
        hardware: {
          blockdevices: kinds.map((kind, at) => ({
            devPath: `/dev/sd${"ab"[at]}`,
            serial: `${number}/${at}`,
            size: 9_000_000_000n,
            content: { kind, summary: "Ceph" },
          })),
        },
      },
    });
  await report(4, Kind.EMPTY, Kind.EMPTY);
  const changes = [pool.size(4)];
  const { fingerprint } = await pool.changeSets.plan(changes, pool.admin);
  const apply = async () =>
    refusalOf(await pool.changeSets.apply(changes, pool.admin, { fingerprint }));
  await report(4, Kind.DATA, Kind.EMPTY);
  match(await apply(), /without an acknowledgement/);
  await report(4, Kind.DATA, Kind.DATA);
  match(await apply(), /has changed/);
  await report(4);
  await report(5, Kind.EMPTY, Kind.EMPTY);
  strictEqual(await apply(), "");
});

Deno.test("a class is refused if a boot has given the path of its plan to another disk", async () => {
  await using pool = await startPool();
  const disksOf = (...sizes: bigint[]) =>
    sizes.map((size, at) => ({
      devPath: `/dev/sd${"ab"[at]}`,
      serial: String(size),
      size: size * 10n ** 10n,
      content: { kind: Kind.EMPTY },
    }));
  const boot = (...sizes: bigint[]) =>
    putResource(pool.state, MachineStatus, {
      id: uuid(4),
      labels: { [LABEL_READY_TO_USE]: "", rack: "" },
      spec: {
        talosVersion: "v1.12.9",
        connected: true,
        maintenance: true,
        hardware: { blockdevices: disksOf(...sizes) },
      },
    });
  await boot(1n, 2n);
  await putResource(pool.state, MachineInstallDiskConfig, {
    id: uuid(4),
    spec: { disk: "/dev/sda" },
  });
  const changes = [pool.size(4)];
  const plan = await pool.changeSets.plan(changes, pool.admin);
  const apply = async () => refusalOf(await pool.changeSets.apply(changes, pool.admin, plan));
  await boot(2n, 1n);
  match(await apply(), /has changed/);
  const reportWhenFree = (...sizes: bigint[]) =>
    putResource(pool.state, MachineInstallDiskStatus, {
      id: uuid(4),
      spec: { disksWhenFree: disksOf(...sizes) },
    });
  await reportWhenFree(1n, 2n);
  strictEqual(hasRenamedDisk(pool.state, plan), false);
  await reportWhenFree(2n, 1n);
  strictEqual(hasRenamedDisk(pool.state, plan), true);
});

Deno.test("a machine whose named disk has data is added only with an acknowledgement", async () => {
  await using site = await start();
  await site.apply(put(MachineInstallDiskConfig, MACHINE, { spec: { disk: "/dev/sda" } }));
  const refused = await site.run(scale({ add: [MACHINE] }));
  match(refusalOf(refused), /erases \/dev\/sda \(9 GB, Ceph bluestore\)/);
  const acceptRisks = refused.plan?.preview?.risks.map(({ id }) => id) ?? [];
  strictEqual(refusalOf(await site.run({ ...scale({ add: [MACHINE] }), acceptRisks })), "");
});

Deno.test("the plan of a removal names the data disks that a provider or a request wipes", async () => {
  await using site = await start();
  await site.run(await site.reviewAddition());
  const member = { id: MACHINE, labels: { ...LABELS, [LABEL_MACHINE_SET]: "other-workers" } };
  await putResource(site.state, ClusterMachine, { ...member, spec: {} });
  const namesDisk = async (more = "") => {
    const { plan } = await site.run({ ...scale({ remove: [MACHINE] }), dryRun: true });
    return plan?.preview?.actions.some(({ text }) =>
      text === `The wipe also erases /dev/sda (9 GB, Ceph bluestore)${more}.`
    );
  };
  await site.report("first", { [LABEL_STATIC_MACHINE]: "" });
  ok(await namesDisk("; /dev/sdb (PM893, 20 GB, no known format)"));
  await site.report("first");
  strictEqual(await namesDisk(), false);
  const dataDisks = [{ path: "/dev/sda", size: 9_000_000_000n }];
  await putResource(site.state, DisruptionRequest, {
    ...member,
    spec: { purpose: DisruptionPurpose.REMOVAL, dataDisks },
  });
  ok(await namesDisk());
});

Deno.test("the plan of a removal warns if the machine cannot rejoin after its reset", async () => {
  await using site = await start();
  await site.run(await site.reviewAddition());
  const labels = { ...LABELS, [LABEL_MACHINE_SET]: "other-workers" };
  await putResource(site.state, ClusterMachine, { id: MACHINE, labels, spec: {} });
  const cases = [
    ["talos.platform=metal", {}, true],
    ["talos.platform=metal", { [LABEL_STATIC_MACHINE]: "" }, false],
    ["talos.platform=metal siderolink.api=https://batuta.example.org", {}, false],
    ["", {}, false],
  ] as const;
  for (const [cmdline, labels, warns] of cases) {
    await site.report("first", labels, cmdline);
    const { plan } = await site.run({ ...scale({ remove: [MACHINE] }), dryRun: true });
    strictEqual(
      plan?.preview?.actions.some(({ text }) => /wait after the reset/.test(text)),
      warns,
    );
  }
});
