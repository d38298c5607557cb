// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates, scales, upgrades and destroys a cluster with Omni's provider and OpenTofu. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { type DefaultSite, isConfigured } from "./default_site.ts";
import { openTofu } from "./open_tofu.ts";

/** What the configuration says. */
interface Desired {
  readonly talos: string;
  readonly kubernetes: string;
  readonly workers: readonly EmulatedMachine[];
}

function clusterOf(controlPlane: EmulatedMachine, { talos, kubernetes, workers }: Desired): string {
  const sets = Object.fromEntries([
    [controlPlane.uuid, "controlplane"],
    ...workers.map(({ uuid }) => [uuid, "workers"]),
  ]);
  return `locals { sets = ${JSON.stringify(sets)} }

resource "omni_machine_wait" "all" {
  for_each   = local.sets
  machine_id = each.key
}
resource "omni_cluster" "tf" {
  name                  = "tf"
  talos_version         = "${talos}"
  kubernetes_version    = "${kubernetes}"
  talos_config_contract = "v1.12"
}
resource "omni_config_patch" "time_zone" {
  name    = "time-zone"
  cluster = omni_cluster.tf.name
  data    = yamlencode({ machine = { env = { TZ = "Asia/Tokyo" } } })
}
resource "omni_machine_set" "all" {
  for_each = toset(["controlplane", "workers"])
  cluster  = omni_cluster.tf.name
  role     = each.key
  name     = each.key == "workers" ? "storage" : null
}
resource "omni_machine_set_node" "all" {
  for_each    = local.sets
  cluster     = omni_cluster.tf.name
  machine_set = omni_machine_set.all[each.value].id
  machine_id  = omni_machine_wait.all[each.key].machine_id
  depends_on  = [omni_config_patch.time_zone]
}
resource "omni_cluster_wait" "tf" {
  cluster     = omni_cluster.tf.name
  machine_ids = [for node in omni_machine_set_node.all : node.machine_id]
  triggers = {
    talos      = omni_cluster.tf.talos_version
    kubernetes = omni_cluster.tf.kubernetes_version
  }
  timeouts = { create = "10m" }
}
`;
}

/** Each step is judged by the machines, as soon as OpenTofu has ended. */
export async function livesWithTerraform(site: DefaultSite, provider: string): Promise<void> {
  const { tofu, apply, kernelArgs } = await openTofu(site, provider, "a");
  match(kernelArgs, /^siderolink\.api=https:/);
  const controlPlane = site.boot(kernelArgs);
  const [first, second] = [site.boot(kernelArgs), site.boot(kernelArgs)];
  let desired: Desired = { talos: "1.13.9", kubernetes: "1.34.1", workers: [first] };
  const change = async (values: Partial<Desired>): Promise<void> => {
    desired = { ...desired, ...values };
    await apply(clusterOf(controlPlane, desired));
    for (const machine of [controlPlane, ...desired.workers]) {
      strictEqual(machine.view().version, `v${desired.talos}`);
      ok(machine.config?.includes(`kubelet:v${desired.kubernetes}`), "the kubelet's version");
      ok(machine.config?.includes("TZ: Asia/Tokyo"), "the patch");
    }
  };

  await change({});
  match(await site.run(0, "ctl", "get", "machinestatuses", "-l", "rack=a"), new RegExp(first.uuid));
  await change({ workers: [first, second] });
  await change({ workers: [second] });
  ok(!isConfigured(first));
  await change({ talos: "1.14.0" });
  await change({ kubernetes: "1.35.0" });

  await site.run(0, "ctl", "cluster", "set", "tf", "--deletion-protection", "off");
  await tofu("destroy -auto-approve");
  ok(![controlPlane, second].some(isConfigured));
}
