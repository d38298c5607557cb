// SPDX-License-Identifier: AGPL-3.0-or-later

/** The findings of `batuta check` that have remedies, and that no server reports. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { finding } from "./doctor.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about a cluster or files that no server manages. */
export const CheckReason = defineReasons({
  NodeUnreachable: finding(
    "The Talos API of a node does not answer.",
    step("Check the node's power, and its port 50000. The other results leave it out.", NO_LOSS),
  ),
  EtcdUnavailable: finding(
    "No control plane lists the members of etcd.",
    step('Read "talosctl logs etcd" on the control planes.', NO_LOSS),
  ),
  EtcdMemberDown: finding(
    "A member of etcd does not answer, or sees no leader.",
    step(
      'Bring its node back. If the node is gone for good, run "talosctl etcd remove-member" with the ID of the member.',
      { loss: "disk", loses: "the member's etcd data, if you remove it" },
    ),
  ),
  EtcdNotRedundant: finding(
    "etcd has fewer than three members.",
    step("Run three control planes, or keep recent etcd snapshots outside the cluster.", NO_LOSS),
  ),
  StorageDegraded: finding(
    "A storage system lacks replicas.",
    step("Restore the replicas before a node goes down.", NO_LOSS),
  ),
  OtherSecrets: finding(
    "A rendered file has the keys of another cluster.",
    step(
      "Render all files with this cluster's secrets, or choose its context. --base needs no secrets.",
      NO_LOSS,
    ),
  ),
  FileWithoutNode: finding(
    "A rendered file matches no node.",
    step("If its node exists, name the file after that node's host name or address.", NO_LOSS),
  ),
  InstallerImage: finding(
    "The installer in the configuration is not published for the new Talos version.",
    step("Use an installer of the Image Factory.", NO_LOSS),
  ),
  ConfigBeforeUpgrade: finding(
    "The new Talos version accepts the new configuration, but not the one that the node runs.",
    step("Apply the new configuration before the upgrade.", NO_LOSS),
  ),
  TalosBehaviorChanges: finding(
    "The new Talos version accepts a setting of the configuration, but treats it differently.",
    step("Adapt the setting, as the finding says.", NO_LOSS),
  ),
  EtcdVersionChanges: finding(
    "The upgrade may bring another minor version of etcd.",
    step("Take an etcd snapshot first.", NO_LOSS),
  ),
  EtcdRestarts: finding(
    "Talos restarts etcd for the change, without regard to the other members.",
    step(
      'Apply it to one control plane at a time, and check "talosctl etcd status" before the next.',
      NO_LOSS,
    ),
  ),
  ApplyUnfinished: finding(
    "A run of `batuta apply` is in progress, was interrupted, or has stopped.",
    step(
      'Unless it still runs, repeat "batuta apply", or undo it by applying the earlier files.',
      NO_LOSS,
    ),
  ),
  NodeUnverified: finding(
    "A run of `batuta apply` has ended while it changed a node, which now fails the health gate.",
    step("Repair the node, or apply the earlier files.", NO_LOSS),
  ),
  ManagedByServer: finding(
    "The node joins a management server, which would undo the change or report it as drift.",
    step("Make the change through that server, or detach the cluster from it first.", NO_LOSS),
  ),
  IdentityChanged: finding(
    "A file changes a key, a token or the name of the cluster, or the role of its node.",
    step(
      'Render the files with this cluster\'s secrets. To rotate a CA, use "talosctl rotate-ca".',
      NO_LOSS,
    ),
  ),
  TalosApiCutOff: finding(
    "With its file, the node would no longer answer the Talos API calls of this computer.",
    step("Keep the node's address, and allow port 50000 from this computer.", NO_LOSS),
  ),
  MixedVersions: finding(
    "`batuta apply` upgrades all nodes to one version, but the files name several, or some are missing.",
    step("Render the files of all nodes with the same version.", NO_LOSS),
  ),
  UpgradeFirst: finding(
    "Only the new Talos version accepts the configuration.",
    step("Upgrade Talos before you apply it.", NO_LOSS),
  ),
});
