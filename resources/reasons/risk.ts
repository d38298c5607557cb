// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change could strand a machine or destroy data. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import type { Advice } from "./advice.ts";
import { Fitted } from "./fitted_remedies.ts";

/** Declares a risk. Its message says what would be lost. Without an approval, it gets the usual one. */
function risk(description: string, fix: Advice, ...others: Advice[]) {
  const hasApproval = others.some((each) =>
    typeof each !== "string" && each.advisor === "approveRisks"
  );
  return {
    severity: "actionRequired",
    message: (loss: string) => loss,
    description,
    remedies: [fix, ...others, ...hasApproval ? [] : [Fitted.approveRisks]],
  } as const;
}

function approve(description: string): Advice {
  return { ...Fitted.approveRisks, description };
}

/** Reasons for which the risk check holds a change back. */
export const RiskReason = defineReasons({
  VolumeLockout: risk(
    "With the new configuration, a machine could not unlock or mount a volume at its next boot.",
    "Undo the change. To replace a key, add the new key in another slot and reboot first.",
  ),
  InstallDiskHasData: risk(
    "The installation would overwrite a disk that holds data, or may hold data.",
    Fitted.selectInstallDisk,
    Fitted.emptyDisk,
    approve("Approve the risk, if the data on the disk can be erased."),
  ),
  BootableDiskRemains: {
    severity: "actionRequired",
    message: (loss: string) => loss,
    description:
      "Another disk than the install disk has a boot loader, and Talos does not change the boot order. This risk only warns.",
    remedies: ["Put the install disk first in the firmware's boot order."],
  },
  FirewallBlocksCluster: risk(
    "The ingress firewall would block a port that the machines of the cluster need between them.",
    "Add a NetworkRuleConfig that allows the port.",
    Fitted.undoWaitingConfig,
  ),
  FirewallBlocksWorkload: risk(
    "The ingress firewall would admit fewer sources to a port that a workload or a Service declares.",
    "Allow all clients of the port in a NetworkRuleConfig.",
    Fitted.undoWaitingConfig,
    approve(
      "Approve the risk, if you restrict the port on purpose. The health gate then leaves it out.",
    ),
  ),
  FirewallBlocksServer: risk(
    "The ingress firewall would block the server on a machine that uses WireGuard over gRPC.",
    "Allow the ports from the server's tunnel address with a NetworkRuleConfig.",
    Fitted.undoWaitingConfig,
  ),
  NetworkMisconfigured: risk(
    "The settings of the CNI would not fit kube-proxy, KubePrism or the firewall, so Services or the CNI itself would stop, or NodePorts would open.",
    "Correct the CNI's manifests or the config patch.",
    Fitted.undoWaitingConfig,
  ),
  ImmutableSettingChanged: risk(
    "The change replaces a setting on which a running cluster depends, such as its service subnet.",
    "Restore the previous value.",
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if you migrate the cluster yourself."),
  ),
  NodeIdentityChanged: risk(
    "A running machine would get another node name or node IP. Local volumes stay bound to the old Node.",
    "Keep the node's name and IP address in the config patch.",
    Fitted.undoWaitingConfig,
    approve("Move the node's data, and approve the risk."),
  ),
  HostnameNotUnique: risk(
    "A machine would get a host name that another member of the cluster has or gets.",
    "Limit the patch to one machine, or use a host name pattern.",
  ),
  AddressNotUnique: risk(
    "A machine would get an IP address, a MAC address or a BGP router ID that another member has or gets. Or a static address or VIP is that of another machine, a gateway or another VIP, or is reserved in its subnet.",
    "Use a free address, limit the patch to one machine, or use an address pool.",
    approve("Approve the risk, if the networks are separate."),
  ),
  AddressStillListed: risk(
    "A new control plane would have an address that workers of another cluster still call for their Kubernetes API.",
    "End what holds those workers back, or use another address.",
    approve("Approve the risk, if they are off or in another network."),
  ),
  VolumeRemoved: risk(
    "A volume would leave the configuration of a running machine, so pods lose access to its data.",
    "Restore the document and its name.",
    Fitted.undoWaitingConfig,
    approve("Move the data, and approve the risk."),
  ),
  ExtensionConfigRemoved: risk(
    "An extension service would lose its configuration. One that needs it blocks the next boot.",
    "Restore the document.",
    Fitted.undoWaitingConfig,
    approve("Remove the extension, and approve the risk."),
  ),
  NodeLosesNetwork: risk(
    "The configuration would leave a machine without an address or a default route. It only warns if a platform, a kernel argument or another link may supply them.",
    "Add DHCP, or an address and a default route, to the config patch.",
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if the machine gets its network in another way."),
  ),
  UnknownFlag: risk(
    "The kubelet, etcd or a control plane component would get an extra argument that its version does not have. It only warns for a custom image, or a version whose flags are unknown.",
    "Correct or remove the flag in the config patch.",
    Fitted.undoWaitingConfig,
  ),
  NoMatchingAddress: risk(
    "The subnets of the configuration leave the kubelet or etcd without an address.",
    "Correct the subnet in the config patch.",
  ),
  ConfigDrift: risk(
    "Another tool, such as talosctl, has changed the machine's configuration. The server makes no change that would undo that.",
    "To keep the change, add it to a config patch.",
    approve("Undo the outside change, by applying the server's configuration again."),
  ),
  EndpointRemoved: risk(
    "The cluster's endpoint is the address of a control plane that is being removed or replaced.",
    "Change the endpoint first.",
    approve("Approve the risk, if another machine takes over the address."),
  ),
  DeletionProtected: risk(
    "A client without a plan, such as Terraform or omnictl, removes a whole machine set or half of the control planes from a cluster with deletion protection, or deletes ten of its machines at once by name.",
    "Stop the client, and cancel the removal of each machine.",
    approve("Approve the risk, if the machines are to leave."),
  ),
  EndpointUnreachable: risk(
    "Nothing shows that the new control plane endpoint leads to the cluster's API.",
    "Correct the URL.",
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if only the nodes can reach the URL."),
  ),
  SettingRemoved: risk(
    "A file lacks a setting that the cluster has, such as a storage health check, so writing it removes the setting.",
    "Add the annotation to the file.",
    approve("Approve the risk, to remove the setting."),
  ),
  AccessInherited: risk(
    "A new cluster would get the access rules, tokens or secrets that a deleted cluster has left under its name.",
    "Choose another name, or remove what the risk lists.",
  ),
  SettingIgnored: risk(
    "A label or annotation under batuta.altlinux.org/ is misspelled, or on a resource where it has no effect.",
    "Correct, move or remove the key.",
  ),
  VirtualIpWithoutLink: risk(
    "A VIP is configured on a network link that the machine does not have.",
    "Correct the link's name in the config patch.",
  ),
  TaintEvictsPods: risk(
    "A new NoExecute taint removes the pods that do not tolerate it.",
    "Add tolerations, or capacity on other nodes.",
    Fitted.undoWaitingConfig,
  ),
  WorkloadWithoutRoom: risk(
    "With the new taints, labels or reservations of the nodes, the scheduler could not place a workload's next pod.",
    "Add tolerations or capacity, or limit the patch to fewer machines.",
    Fitted.undoWaitingConfig,
  ),
  TaintNotInEffect: risk(
    "A worker's configuration has a taint that never reached its Node. Setting it changes where pods run.",
    "Remove the taint from its config patch.",
    approve("Approve the risk, to set the taint."),
  ),
  ImageLosesExtensions: risk(
    "The new image lacks system extensions that the machine runs, and that no user has removed.",
    "List all extensions that the machine needs in its settings.",
    Fitted.undoWaitingImage,
  ),
  ImageLosesOverlay: risk(
    "The new image lacks the overlay with the firmware and bootloader of a single-board computer.",
    "Add the overlay to the schematic that the machine's annotation names.",
  ),
  OverlayChanged: risk(
    "The new image has another overlay, or other overlay options. A board that does not boot with them has no fallback.",
    "Try the overlay on one board first.",
    Fitted.undoWaitingImage,
  ),
  ImageLosesArguments: risk(
    "The new image lacks a kernel argument or configuration with which the machine reaches the server.",
    "Add the argument to the machine's KernelArgs.",
    Fitted.undoWaitingImage,
    approve("Approve the risk, if the machine can do without the argument."),
  ),
  ImageArgumentsIgnored: risk(
    "The machine boots with GRUB and a command line from its configuration, so a new image cannot change its join URL.",
    "On Talos 1.12 or later, set machine.install.grubUseUKICmdline: true in a patch.",
  ),
  CommandLineTooLong: risk(
    "The kernel arguments exceed the kernel's limit. The bootloader would drop the last ones, such as the join URL or the join CA.",
    "Shorten the machine's KernelArgs or machine.install.extraKernelArgs.",
  ),
  JoinUrlNotServed: risk(
    "The new image names a join URL that the server does not serve.",
    "Add the URL to formerMachineApiUrls, or update the images of the cluster.",
  ),
  CustomInstallerReplaced: risk(
    "An upgrade would replace a custom Talos image with one from the image factory.",
    "Name your images in the annotation batuta.altlinux.org/installer-image or in imageFactory.installerImage.",
    Fitted.undoWaitingImage,
    approve("Give the machine an equivalent schematic, and approve the risk."),
  ),
  InstallImagePinned: risk(
    "A config patch sets machine.install.image, so a new machine would run another Talos version than its cluster.",
    "Remove the field from the patch. Name custom images in the annotation batuta.altlinux.org/installer-image.",
  ),
  SecureBootSignerChanged: risk(
    "The new image may be signed with other keys. The firmware would refuse it, or the TPM would not unlock the disks.",
    "Use images with the present keys.",
    Fitted.undoWaitingImage,
    approve("Enroll the new keys, and approve the risk."),
  ),
  UnrequestedDowngrade: risk(
    "The cluster's Talos or Kubernetes version is below the running one, for example because of an outdated template or an upgrade by another tool.",
    "Set the cluster to the running version.",
    approve("Approve the risk, to downgrade."),
  ),
  ManifestDataLoss: risk(
    "A manifest group would delete a Namespace, a CRD, a volume or its claim, or all its objects.",
    "Add the objects again, or move them to another group.",
  ),
  PatchFailedBefore: risk(
    "A config patch would get back a content with which a machine has failed.",
    "Correct the patch.",
    approve("If the failure had another cause, approve the risk."),
  ),
  ChangeUntested: risk(
    "No probe pod can test the change, for example because an admission policy refuses the pods, or a network policy denies their traffic. Or the change has failed, and only control planes are left to test it.",
    { description: "Undo the change.", loss: { loss: "change", loses: "that change" } },
    approve("Approve the risk. If you remove the cause first, the next machine is tested."),
  ),
  UnknownConfigDocument: risk(
    "The configuration has a document or a field that is newer than this Batuta, so only the machine can check it.",
    "Upgrade Batuta.",
    approve("Let an Admin approve the risk."),
  ),
  UnusableConfigValue: risk(
    "Talos would accept a value, and then ignore it or fail when it uses it.",
    "Correct the value in the config patch.",
  ),
});

/** Whether a risk takes effect with the write itself, so that no controller can hold it back later. */
export function isWriteRisk({ code }: { readonly code: string }): boolean {
  const { AccessInherited, EndpointUnreachable, SettingRemoved } = RiskReason;
  return [AccessInherited, EndpointUnreachable, SettingRemoved].some((each) => each.code === code);
}
