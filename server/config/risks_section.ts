// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `risks` section of the server configuration. @module */

import { section } from "../../lib/lang/config/schema.ts";
import { flag } from "./keys.ts";

/** The check of changes that could strand a machine or destroy data. */
export const RISKS = section({
  requireAcknowledgement: flag(
    false,
    "Holds back a change that may strand a machine or destroy data until someone acknowledges " +
      "the risk. Otherwise such a risk is a warning. A certain loss is always refused. It also " +
      "refuses a placeholder in a secret field of a patch, and lets `doctor` fail for an outage.",
  ),
  confirmDisruptions: flag(
    false,
    "Makes every `batuta ctl` command on a terminal ask before it reboots a machine or deletes " +
      "data, unless it has `--yes`. Otherwise some do not, such as `apply` and `cluster upgrade`.",
  ),
  deletionProtection: flag(
    false,
    "Refuses to delete a cluster or its whole control plane until its protection is turned off. " +
      "This is the default for clusters without the annotation `batuta.altlinux.org/deletion-protection`.",
  ),
  strictDisruptions: flag(
    false,
    "Takes one machine of a cluster down at a time unless a machine set asks for more, and uses " +
      "strict drains. This is the default for clusters without the annotations " +
      "`batuta.altlinux.org/max-unavailable` and `batuta.altlinux.org/drain`.",
  ),
  strictSettings: flag(
    false,
    "Refuses a new unknown or misplaced key under `batuta.altlinux.org/`. A file that drops a " +
      "cluster setting, and an unreachable endpoint, need an acknowledgement also with `omnictl`. " +
      "So does a patch that installs another Talos version. Otherwise only plans report these.",
  ),
  canaryReboots: flag(
    false,
    "Reboots the first machine that gets a configuration change whose effect shows only at the " +
      "next boot, before other machines get it. Otherwise the plan warns of such a change.",
  ),
  canaryDrains: flag(
    false,
    "Moves the stateless replicas off the first machine that gets a configuration change, unless " +
      "the change is inert. This is the default for clusters without the annotation " +
      "`batuta.altlinux.org/canary-drain`.",
  ),
  keepReplicas: flag(
    false,
    "Every operation keeps a ready replica of each workload, waits for the replacements of evicted " +
      "pods, and stops if one fails. This is the default for clusters without the annotation " +
      "`batuta.altlinux.org/keep-replicas`.",
  ),
  automaticRollback: flag(
    false,
    "Gives a machine its earlier config patches back when a patch makes it fail the health gate, " +
      "and holds the patch. Otherwise the machine stays broken until the patch is fixed.",
  ),
  automaticDefragmentation: flag(
    false,
    "Defragments the etcd of a cluster when that frees enough, and recovers from a full database. " +
      "This is the default for clusters without the annotation `batuta.altlinux.org/defragment`.",
  ),
  confirmDiskOverwrite: flag(
    false,
    "An installation over an old operating system waits for an acknowledgement, and " +
      "`machine install` refuses a disk with other data.",
  ),
  confirmRestrictedPorts: flag(
    false,
    "A firewall that restricts a port of a workload or a Service waits for an acknowledgement. " +
      "Otherwise the plan only warns.",
  ),
  confirmUnrecognizedDisks: flag(
    false,
    "If the server chooses an install disk of no known format beside disks with data, the " +
      "installation waits for an acknowledgement. Otherwise the plan only warns.",
  ),
  automaticPresets: flag(
    false,
    "The health check presets for Rook Ceph, Longhorn and CloudNativePG apply to every cluster " +
      "that has their objects. Otherwise plans and `doctor` only suggest them.",
  ),
  confirmUntestedChanges: flag(
    false,
    "A change that no probe pod could test stops after its first machine until someone " +
      "acknowledges the risk. Otherwise the rollout continues, and the status says what is untested.",
  ),
  rolloutWaves: flag(
    false,
    "Gives a change that needs no reboot to one worker, then to waves that grow while no " +
      "machine fails. It applies to worker sets without a `maxParallelism`.",
  ),
  parallelKubeletUpgrades: flag(
    false,
    "After the first worker of a Kubernetes upgrade, the others follow the `updateStrategy` of " +
      "their sets. Otherwise one worker of the cluster is upgraded at a time.",
  ),
  bootWithoutServer: flag(
    false,
    "Configures new clusters to boot without the server and without a time server. An existing " +
      "or adopted cluster changes only with `batuta ctl cluster set --boot-without-server on`.",
  ),
  stagedGitUpgrades: flag(
    false,
    "Rolls out the newer versions of a commit as a staged upgrade, with a canary, instead of on " +
      "all clusters at once. This is the default for git sources without `upgrades.strategy`.",
  ),
});
