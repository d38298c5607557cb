// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_JOIN_TRANSPORT } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { needsPlaintextImage } from "./plaintext_image.ts";

const DUE = {
  transport: "plaintext",
  diskEncryption: true,
  systemDisk: true,
  scheme: "https",
  fullId: "old",
};

function isDue(change: Partial<typeof DUE>): boolean {
  const { transport, diskEncryption, systemDisk, scheme, fullId } = { ...DUE, ...change };
  const status = fakeResource(MachineStatus, "m", {
    hardware: { blockdevices: [{ devPath: "/dev/vda", systemDisk }] },
    kernelCmdline: `siderolink.api=${scheme}://192.0.2.1:8090`,
    schematic: { fullId },
  });
  const annotations = { [ANNOTATION_JOIN_TRANSPORT]: transport };
  const cluster = fakeResource(Cluster, "c", { features: { diskEncryption } }, { annotations });
  return needsPlaintextImage(status, cluster, "new");
}

Deno.test("needsPlaintextImage() reboots only a machine that would be locked out, and once", () => {
  strictEqual(isDue({}), true);
  const others = [{ transport: "tls" }, { diskEncryption: false }, { systemDisk: false }, {
    scheme: "grpc",
  }, { fullId: "new" }];
  for (const change of others) strictEqual(isDue(change), false, JSON.stringify(change));
});
