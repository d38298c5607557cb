// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  LABEL_AVAILABLE,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_READY_TO_USE,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import {
  TalosDisk,
  TalosProcessor,
  TalosSystemDisk,
} from "../../../resources/talos_cache/hardware.ts";
import { TalosLinkStatus } from "../../../resources/talos_cache/network.ts";
import { TalosPlatformMetadata, TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { NethelpersLinkType } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { inventoryOf } from "./inventory.ts";
import { type LabelFacts, labelsOf } from "./machine_labels.ts";

const GIB = 1024n ** 3n;
const link = { type: NethelpersLinkType.LINK_ETHER, linkState: true };

const INVENTORY = inventoryOf({
  addresses: [],
  devices: [],
  volumes: [],
  diagnostics: [],
  disks: [
    fakeResource(TalosDisk, "m/sda", { devPath: "/dev/sda", size: 100n * GIB }),
    // A loop device mounts a squashfs image, and does not count as storage.
    fakeResource(TalosDisk, "m/loop0", { devPath: "/dev/loop0", size: 100n * GIB }),
  ],
  extensions: [],
  hostnames: [],
  kernelCmdlines: [],
  links: [
    fakeResource(TalosLinkStatus, "m/eth0", { ...link, speedMegabits: 1000n }),
    fakeResource(TalosLinkStatus, "m/eth1", { ...link, speedMegabits: 25000n }),
  ],
  memoryModules: [],
  nodeAddresses: [],
  platformMetadatas: [
    fakeResource(TalosPlatformMetadata, "m/p", { platform: "aws", region: "r", zone: "z" }),
  ],
  processors: [
    fakeResource(TalosProcessor, "m/0", { coreCount: 8, manufacturer: "Intel(R) Corporation" }),
  ],
  routes: [],
  securityStates: [],
  systemDisks: [fakeResource(TalosSystemDisk, "m/system-disk", { devPath: "/dev/sda" })],
  versions: [fakeResource(TalosVersion, "m/version", { version: "v1.12.0" })],
});

function labelsWith(facts: Partial<LabelFacts> = {}, connected = true) {
  const machine = fakeResource(Machine, "m", { connected, managementAddress: "fdae::2" });
  const known = {
    snapshot: undefined,
    clusterMachine: undefined,
    session: undefined,
    refusal: undefined,
  };
  return labelsOf(machine, INVENTORY, "amd64", { ...known, ...facts });
}

Deno.test("labelsOf() derives the labels that machine classes select by", () => {
  deepStrictEqual(labelsWith(), {
    "omni.sidero.dev/address": "fdae::2",
    "omni.sidero.dev/arch": "amd64",
    "omni.sidero.dev/available": "",
    "omni.sidero.dev/connected": "",
    "omni.sidero.dev/cores": "8",
    "omni.sidero.dev/cpu": "intel",
    "omni.sidero.dev/installed": "",
    "omni.sidero.dev/net": "25Gbps",
    "omni.sidero.dev/platform": "aws",
    "omni.sidero.dev/ready-to-use": "",
    "omni.sidero.dev/region": "r",
    "omni.sidero.dev/storage": "100GiB",
    "omni.sidero.dev/talos-version": "v1.12.0",
    "omni.sidero.dev/zone": "z",
  });
});

Deno.test("labelsOf() marks the machines that are ready to use", () => {
  const clusterMachine = fakeResource(ClusterMachine, "m", {}, {
    labels: { [LABEL_CLUSTER]: "c" },
  });
  const session = fakeResource(TalosSessionStatus, "m", { credentialsRefused: true });
  const taken = labelsWith({ clusterMachine });
  deepStrictEqual([taken[LABEL_CLUSTER], LABEL_AVAILABLE in taken], ["c", false]);
  for (const labels of [taken, labelsWith({ session }), labelsWith({}, false)]) {
    strictEqual(LABEL_READY_TO_USE in labels, false);
  }
  strictEqual(LABEL_CONNECTED in labelsWith({}, false), false);
});
