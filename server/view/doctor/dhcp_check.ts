// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds control planes whose etcd peer address is a DHCP lease. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { peerAddressesOf } from "../../../controllers/safety/etcd/peer_addresses.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import { NetworkConfigLayer } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { TalosAddressSpec } from "../../../resources/talos_cache/network.ts";
import { type Finding, findingOf } from "./finding.ts";

/** The platforms on which the site's own DHCP server answers. A cloud ties an address to its machine. */
const OWN_NETWORKS = ["metal", "nocloud", "vmware"];

/** The finding is never serious, because the server cannot see a reservation. */
export function checkLeases(state: StateView, cluster: string): Finding[] {
  const members = listResources(state, EtcdRoster, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ spec }) => spec.members);
  const leases = members.flatMap(({ machine, peerUrls }) => {
    const status = peekResource(state, MachineStatus, machine)?.spec;
    if (!OWN_NETWORKS.includes(status?.platformMetadata?.platform ?? "")) return [];
    const peers = peerAddressesOf(peerUrls);
    return listResources(state, TalosAddressSpec, { [LABEL_CACHED_MACHINE]: machine })
      .filter(({ spec }) => spec.configLayer === NetworkConfigLayer.CONFIG_OPERATOR)
      .flatMap(({ spec: { address } }) => address ?? [])
      .filter(({ ip }) => peers.includes(formatIp(ip))).slice(0, 1)
      .map(({ ip, prefixLength }) => ({
        name: status?.network?.hostname || machine,
        command: sh`batuta ctl machine set ${machine} --static-ip ${`${
          formatIp(ip)
        }/${prefixLength}`}`,
      }));
  });
  // A single member has nobody to find.
  if (members.length < 2 || leases.length === 0) return [];
  const names = listedNames(leases.map(({ name }) => name));
  const reason = DoctorReason.ControlPlaneOnDHCP(`etcd depends on the DHCP leases of ${names}`);
  return [findingOf(reason, { cluster, commands: leases.map(({ command }) => command) })];
}
