// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A real server installs on an emulated machine whose old system is on software RAID.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { type DiskHardware, hardwareOf } from "../../lab/hardware.ts";
import { createWorld } from "../../lab/world.ts";
import { DEADLINE_MS, startTestMachine, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, within } from "../support/server_process.ts";
import { PACE } from "../support/talos_site.ts";

const MEMBER = "linux_raid_member";

function whole(name: string, gigabytes: number, signature: string): DiskHardware {
  return { name, sizeBytes: gigabytes * 1e9, transport: "", content: { kind: "whole", signature } };
}

const DATA: readonly DiskHardware[] = [
  whole("sda", 400, MEMBER),
  whole("sdb", 400, MEMBER),
  { ...whole("md125", 400, "xfs"), members: ["sda", "sdb"] },
];

const OLD_SYSTEM: readonly DiskHardware[] = [
  ...["nvme0n1", "nvme1n1"].map((name): DiskHardware => ({
    name,
    sizeBytes: 960e9,
    transport: "nvme",
    serial: `S${name}`,
    content: { kind: "gpt", partitions: ["vfat", MEMBER, MEMBER] },
  })),
  { ...whole("md126", 34, "swap"), members: ["nvme0n1p2", "nvme1n1p2"] },
  { ...whole("md127", 925, "ext4"), members: ["nvme0n1p3", "nvme1n1p3"] },
];

for (const talos of ["1.14.0", "1.12.11"]) {
  Deno.test(`Talos ${talos} replaces a system on RAID after one confirmation, and spares a data array`, async () => {
    const assemblesArrays = talos === "1.14.0";
    await using server = await startServerProcess({ versions: { [talos]: ["1.34.1"] } });
    await using machine = startTestMachine(server, createWorld(), {
      pace: PACE,
      talosVersion: `v${talos}`,
      hardware: hardwareOf("raid", 1, { disks: [...DATA, ...OLD_SYSTEM] }),
    });
    await untilInventoried(server.state, machine.uuid);
    const run = async (exitCode: number, line: string): Promise<string> => {
      const [code, output] = await ctl(server, ...line.split(" "), "--yes");
      strictEqual(code, exitCode, output);
      return output;
    };
    const create = `cluster create shop --talos ${talos} --kubernetes 1.34.1 --no-wait ` +
      `--control-planes ${machine.uuid}`;
    const plan = await run(1, create);
    match(plan, /may boot from \/dev\/nvme1n1/);
    if (assemblesArrays) {
      match(plan, /destroys the arrays \/dev\/md126 .*\/dev\/md127/);
      const install = `machine install ${machine.uuid} --disk`;
      match(await run(1, `${install} md127`), /array of partitions/);
      match(await run(1, `${install} nvme0n1`), /add the machine to a cluster/);
    }

    await run(0, `${create} --accept-risk ${/--accept-risk (shop-\w+)/.exec(plan)?.[1]}`);
    await within(DEADLINE_MS, "the machine runs", () => machine.view().stage === "running");
    strictEqual(machine.installation?.disk, "/dev/nvme0n1");
    deepStrictEqual(
      [...machine.calls].filter(([name]) => name.startsWith("Destroy ")),
      assemblesArrays ? [["Destroy md126", 1], ["Destroy md127", 1]] : [],
    );
    deepStrictEqual(machine.hardware.disks.slice(0, DATA.length), DATA);
  });
}
