// SPDX-License-Identifier: AGPL-3.0-or-later

/** The findings of `batuta check` that have remedies, and that no server reports. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { finding } from "./doctor.ts";

/** Reasons about a cluster or files that no server manages. */
export const CheckReason = defineReasons({
  NodeUnreachable: finding(
    "The Talos API of a node does not answer.",
    "Check the node's power, and its port 50000. The other results leave it out.",
  ),
  EtcdUnavailable: finding(
    "No control plane lists the members of etcd.",
    'Read "talosctl logs etcd" on the control planes.',
  ),
  EtcdMemberDown: finding(
    "A member of etcd does not answer, or sees no leader.",
    'Bring its node back. If the node is gone for good, run "talosctl etcd remove-member" with the ID of the member.',
  ),
  EtcdNotRedundant: finding(
    "etcd has fewer than three members.",
    "Run three control planes, or keep recent etcd snapshots outside the cluster.",
  ),
  StorageDegraded: finding(
    "A storage system lacks replicas.",
    "Restore the replicas before a node goes down.",
  ),
  OtherSecrets: finding(
    "A rendered file has the keys of another cluster.",
    "Render all files with this cluster's secrets, or choose its context. --base needs no secrets.",
  ),
  FileWithoutNode: finding(
    "A rendered file matches no node.",
    "If its node exists, name the file after that node's host name or address.",
  ),
  InstallerImage: finding(
    "The installer in the configuration is not published for the new Talos version.",
    "Use an installer of the Image Factory.",
  ),
  ConfigBeforeUpgrade: finding(
    "The new Talos version accepts the new configuration, but not the one that the node runs.",
    "Apply the new configuration before the upgrade.",
  ),
  TalosBehaviorChanges: finding(
    "The new Talos version accepts a setting of the configuration, but treats it differently.",
    "Adapt the setting, as the finding says.",
  ),
  EtcdVersionChanges: finding(
    "The upgrade may bring another minor version of etcd.",
    "Take an etcd snapshot first.",
  ),
  EtcdRestarts: finding(
    "Talos restarts etcd for the change, without regard to the other members.",
    'Apply it to one control plane at a time, and check "talosctl etcd status" before the next.',
  ),
  UpgradeFirst: finding(
    "Only the new Talos version accepts the configuration.",
    "Upgrade Talos before you apply it.",
  ),
});
