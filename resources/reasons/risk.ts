// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a change could strand a machine or destroy data. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { type DeclaredRemedy, step } from "./advice.ts";
import { Fitted } from "./fitted_remedies.ts";
import { UNDONE } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

/** Declares a risk. Its message says what would be lost. Without an approval, it gets the usual one. */
function risk(description: string, fix: DeclaredRemedy, ...others: DeclaredRemedy[]) {
  const hasApproval = others.some((each) => each.advisor === "approveRisks");
  return {
    severity: "actionRequired",
    message: (loss: string) => loss,
    description,
    remedies: [fix, ...others, ...hasApproval ? [] : [Fitted.approveRisks]],
  } as const;
}

function approve(description: string): DeclaredRemedy {
  return { ...Fitted.approveRisks, description };
}

/** Reasons for which the risk check holds a change back. */
export const RiskReason = defineReasons({
  VolumeLockout: risk(
    "With the new configuration, a machine could not unlock or mount a volume at its next boot.",
    step(
      "Undo the change. To replace a key, add the new key in another slot and reboot first.",
      UNDONE,
    ),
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
    remedies: [step("Put the install disk first in the firmware's boot order.", NO_LOSS)],
  },
  FirewallBlocksCluster: risk(
    "The ingress firewall would block a port that the machines of the cluster need between them.",
    step("Add a NetworkRuleConfig that allows the port.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  FirewallBlocksWorkload: risk(
    "The ingress firewall would admit fewer sources to a port that a workload or a Service declares.",
    step("Allow all clients of the port in a NetworkRuleConfig.", NO_LOSS),
    Fitted.undoWaitingConfig,
    approve(
      "Approve the risk, if you restrict the port on purpose. The health gate then leaves it out.",
    ),
  ),
  FirewallBlocksServer: risk(
    "The ingress firewall would block the server on a machine that uses WireGuard over gRPC.",
    step("Allow the ports from the server's tunnel address with a NetworkRuleConfig.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  NetworkMisconfigured: risk(
    "The settings of the CNI would not fit kube-proxy, KubePrism or the firewall, so Services or the CNI itself would stop, or NodePorts would open.",
    step("Correct the CNI's manifests or the config patch.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  ImmutableSettingChanged: risk(
    "The change replaces a setting on which a running cluster depends, such as its service subnet.",
    step("Restore the previous value.", UNDONE),
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if you migrate the cluster yourself."),
  ),
  NodeIdentityChanged: risk(
    "A running machine would get another node name or node IP. Local volumes stay bound to the old Node.",
    step("Keep the node's name and IP address in the config patch.", NO_LOSS),
    Fitted.undoWaitingConfig,
    approve("Move the node's data, and approve the risk."),
  ),
  HostnameNotUnique: risk(
    "A machine would get a host name that another member of the cluster has or gets.",
    step("Limit the patch to one machine, or use a host name pattern.", NO_LOSS),
  ),
  AddressNotUnique: risk(
    "A machine would get an IP address, a MAC address or a BGP router ID that another member has or gets. Or a static address or VIP is that of another machine, a gateway or another VIP, or is reserved in its subnet.",
    step("Use a free address, limit the patch to one machine, or use an address pool.", NO_LOSS),
    approve("Approve the risk, if the networks are separate."),
  ),
  AddressStillListed: risk(
    "A new control plane would have an address that workers of another cluster still call for their Kubernetes API.",
    step("End what holds those workers back, or use another address.", NO_LOSS),
    approve("Approve the risk, if they are off or in another network."),
  ),
  VolumeRemoved: risk(
    "A volume would leave the configuration of a running machine, so pods lose access to its data.",
    step("Restore the document and its name.", UNDONE),
    Fitted.undoWaitingConfig,
    approve("Move the data, and approve the risk."),
  ),
  ExtensionConfigRemoved: risk(
    "An extension service would lose its configuration. One that needs it blocks the next boot.",
    step("Restore the document.", UNDONE),
    Fitted.undoWaitingConfig,
    approve("Remove the extension, and approve the risk."),
  ),
  NodeLosesNetwork: risk(
    "The configuration would leave a machine without an address or a default route. It only warns if a platform, a kernel argument or another link may supply them.",
    step("Add DHCP, or an address and a default route, to the config patch.", NO_LOSS),
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if the machine gets its network in another way."),
  ),
  UnknownFlag: risk(
    "The kubelet, etcd or a control plane component would get an extra argument that its version does not have. It only warns for a custom image, or a version whose flags are unknown.",
    step("Correct or remove the flag in the config patch.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  NoMatchingAddress: risk(
    "The subnets of the configuration leave the kubelet or etcd without an address.",
    step("Correct the subnet in the config patch.", NO_LOSS),
  ),
  ConfigDrift: risk(
    "Another tool, such as talosctl, has changed the machine's configuration. The server makes no change that would undo that.",
    step("To keep the change, add it to a config patch.", NO_LOSS),
    approve("Undo the outside change, by applying the server's configuration again."),
  ),
  EndpointRemoved: risk(
    "The cluster's endpoint is the address of a control plane that is being removed or replaced.",
    step("Change the endpoint first.", NO_LOSS),
    approve("Approve the risk, if another machine takes over the address."),
  ),
  DeletionProtected: risk(
    "A client without a plan, such as Terraform or omnictl, removes a whole machine set or half of the control planes from a cluster with deletion protection, at once or within an hour, or deletes ten of its machines at once by name.",
    step("Stop the client, and cancel the removal of each machine.", {
      loss: "change",
      loses: "the removals",
    }),
    approve("Approve the risk, if the machines are to leave."),
  ),
  EndpointUnreachable: risk(
    "Nothing shows that the new control plane endpoint leads to the cluster's API.",
    step("Correct the URL.", NO_LOSS),
    Fitted.undoWaitingConfig,
    approve("Approve the risk, if only the nodes can reach the URL."),
  ),
  SettingRemoved: risk(
    "A file lacks a setting that the cluster has, such as a storage health check, so writing it removes the setting.",
    step("Add the annotation to the file.", NO_LOSS),
    approve("Approve the risk, to remove the setting."),
  ),
  AccessInherited: risk(
    "A new cluster would get the access rules, tokens or secrets that a deleted cluster has left under its name.",
    step("Choose another name, or remove what the risk lists.", {
      loss: "change",
      loses: "the rules, tokens or secrets that you remove",
    }),
  ),
  SettingIgnored: risk(
    "A label or annotation under batuta.altlinux.org/ is misspelled, or on a resource where it has no effect.",
    step("Correct, move or remove the key.", NO_LOSS),
  ),
  VirtualIpWithoutLink: risk(
    "A VIP is configured on a network link that the machine does not have.",
    step("Correct the link's name in the config patch.", NO_LOSS),
  ),
  TaintEvictsPods: risk(
    "A new NoExecute taint removes the pods that do not tolerate it.",
    step("Add tolerations, or capacity on other nodes.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  WorkloadWithoutRoom: risk(
    "With the new taints, labels or reservations of the nodes, the scheduler could not place a workload's next pod.",
    step("Add tolerations or capacity, or limit the patch to fewer machines.", NO_LOSS),
    Fitted.undoWaitingConfig,
  ),
  TaintNotInEffect: risk(
    "A worker's configuration has a taint that never reached its Node. Setting it changes where pods run.",
    step("Remove the taint from its config patch.", NO_LOSS),
    approve("Approve the risk, to set the taint."),
  ),
  ImageLosesExtensions: risk(
    "The new image lacks system extensions that the machine runs, and that no user has removed.",
    step("List all extensions that the machine needs in its settings.", NO_LOSS),
    Fitted.undoWaitingImage,
  ),
  ImageLosesOverlay: risk(
    "The new image lacks the overlay with the firmware and bootloader of a single-board computer.",
    step("Add the overlay to the schematic that the machine's annotation names.", NO_LOSS),
  ),
  OverlayChanged: risk(
    "The new image has another overlay, or other overlay options. A board that does not boot with them has no fallback.",
    step("Try the overlay on one board first.", NO_LOSS),
    Fitted.undoWaitingImage,
  ),
  ImageLosesArguments: risk(
    "The new image lacks a kernel argument or configuration with which the machine reaches the server.",
    step("Add the argument to the machine's KernelArgs.", NO_LOSS),
    Fitted.undoWaitingImage,
    approve("Approve the risk, if the machine can do without the argument."),
  ),
  ImageArgumentsIgnored: risk(
    "The machine boots with GRUB and a command line from its configuration, so a new image cannot change its join URL.",
    step(
      "On Talos 1.12 or later, set machine.install.grubUseUKICmdline: true in a patch.",
      NO_LOSS,
    ),
  ),
  CommandLineTooLong: risk(
    "The kernel arguments exceed the kernel's limit. The bootloader would drop the last ones, such as the join URL or the join CA.",
    step("Shorten the machine's KernelArgs or machine.install.extraKernelArgs.", NO_LOSS),
  ),
  JoinUrlNotServed: risk(
    "The new image names a join URL that the server does not serve.",
    step("Add the URL to formerMachineApiUrls, or update the images of the cluster.", NO_LOSS),
  ),
  CustomInstallerReplaced: risk(
    "An upgrade would replace a custom Talos image with one from the image factory.",
    step(
      "Name your images in the annotation batuta.altlinux.org/installer-image or in imageFactory.installerImage.",
      NO_LOSS,
    ),
    Fitted.undoWaitingImage,
    approve("Give the machine an equivalent schematic, and approve the risk."),
  ),
  InstallImagePinned: risk(
    "A config patch sets machine.install.image, so a new machine would run another Talos version than its cluster.",
    step(
      "Remove the field from the patch. Name custom images in the annotation batuta.altlinux.org/installer-image.",
      NO_LOSS,
    ),
  ),
  SecureBootSignerChanged: risk(
    "The new image may be signed with other keys. The firmware would refuse it, or the TPM would not unlock the disks.",
    step("Use images with the present keys.", NO_LOSS),
    Fitted.undoWaitingImage,
    approve("Enroll the new keys, and approve the risk."),
  ),
  UnrequestedDowngrade: risk(
    "The cluster's Talos or Kubernetes version is below the running one, for example because of an outdated template or an upgrade by another tool.",
    step("Set the cluster to the running version.", {
      loss: "availability",
      loses: "each machine with an older version in turn, while it is upgraded",
    }),
    approve("Approve the risk, to downgrade."),
  ),
  ManifestDataLoss: risk(
    "A manifest group would delete a Namespace, a CRD, a volume or its claim, or all its objects.",
    step("Add the objects again, or move them to another group.", NO_LOSS),
  ),
  PatchFailedBefore: risk(
    "A config patch would get back a content with which a machine has failed.",
    step("Correct the patch.", NO_LOSS),
    approve("If the failure had another cause, approve the risk."),
  ),
  ChangeUntested: risk(
    "No probe pod can test the change, for example because an admission policy refuses the pods, or a network policy denies their traffic. Or the change has failed, and only control planes are left to test it.",
    { description: "Undo the change.", loss: { loss: "change", loses: "that change" } },
    approve("Approve the risk. If you remove the cause first, the next machine is tested."),
  ),
  UnknownConfigDocument: risk(
    "The configuration has a document or a field that is newer than this Batuta, so only the machine can check it.",
    step("Upgrade Batuta.", NO_LOSS),
    approve("Let an Admin approve the risk."),
  ),
  UnusableConfigValue: risk(
    "Talos would accept a value, and then ignore it or fail when it uses it.",
    step("Correct the value in the config patch.", NO_LOSS),
  ),
});

/** Whether a risk takes effect with the write itself, so that no controller can hold it back later. */
export function isWriteRisk({ code }: { readonly code: string }): boolean {
  const { AccessInherited, EndpointUnreachable, SettingRemoved } = RiskReason;
  return [AccessInherited, EndpointUnreachable, SettingRemoved].some((each) => each.code === code);
}
