// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources of Omni's Terraform provider that need no running cluster. @module */

import { doesNotMatch, match } from "node:assert/strict";
import type { DefaultSite } from "./default_site.ts";
import { openTofu } from "./open_tofu.ts";

function resourcesOf(machine: string, role: string): string {
  return `resource "omni_user" "ann" {
  email = "ann@example.com"
  role  = "${role}"
}
data "omni_user" "ann" { email = omni_user.ann.email }
resource "omni_service_account" "deploy" {
  name          = "deploy"
  role          = "Operator"
  renew_trigger = "${role}"
}
data "omni_service_account" "deploy" { name = omni_service_account.deploy.name }
resource "omni_infra_provider" "proxmox" { name = "proxmox" }

resource "omni_installation_media_preset" "metal" {
  name           = "metal"
  architecture   = "amd64"
  talos_version  = "1.13.9"
  extensions     = ["siderolabs/iscsi-tools"]
  machine_labels = { role = "${role}" }
}
data "omni_installation_media" "iso" {
  preset = omni_installation_media_preset.metal.name
  format = "iso"
}

resource "omni_machine_wait" "spare" {
  machine_id        = "${machine}"
  remove_on_destroy = true
}
resource "omni_machine_labels" "spare" {
  machine_id = omni_machine_wait.spare.machine_id
  labels     = { role = "${role}" }
}
resource "omni_machine_install_disk" "spare" {
  machine_id    = omni_machine_wait.spare.machine_id
  disk_selector = "disk.size > 0u"
}
resource "omni_machine_class" "spare" {
  name         = "spare"
  match_labels = ["role = ${role}"]
}

resource "omni_cluster" "empty" {
  name               = "empty"
  talos_version      = "1.13.9"
  kubernetes_version = "1.34.1"
  backup_interval    = "2h"
}
resource "omni_machine_extensions" "empty" {
  cluster    = omni_cluster.empty.name
  extensions = ["siderolabs/iscsi-tools"]
}
resource "omni_kubernetes_manifest" "team" {
  name    = "team"
  mode    = "full"
  cluster = omni_cluster.empty.name
  data    = yamlencode({ apiVersion = "v1", kind = "Namespace", metadata = { name = lower("${role}") } })
}
resource "omni_kubernetes_healthcheck" "dns" {
  name    = "dns"
  cluster = omni_cluster.empty.name
  job = yamlencode({
    apiVersion = "batch/v1"
    kind       = "Job"
    metadata   = { name = "dns", namespace = "kube-system" }
    spec = { template = { spec = {
      restartPolicy = "Never"
      containers    = [{ name = "check", image = "busybox", command = ["nslookup", "kubernetes"] }]
    } } }
  })
}
`;
}

/** Creates, changes and destroys them. No plan after an apply has changes. */
export async function managesResources(site: DefaultSite, provider: string): Promise<void> {
  const { tofu, apply, kernelArgs } = await openTofu(site, provider, "spare");
  const machine = site.boot(kernelArgs);
  for (const role of ["Reader", "Operator"]) await apply(resourcesOf(machine.uuid, role));
  match(await site.run(0, "ctl", "user", "list"), /ann@example\.com +Operator/);
  await site.run(0, "ctl", "cluster", "set", "empty", "--deletion-protection", "off");
  await tofu("destroy -auto-approve");
  doesNotMatch(await site.run(0, "ctl", "user", "list"), /ann@example\.com/);
}
