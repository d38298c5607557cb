// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds control planes whose etcd peer address is a DHCP lease. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { TalosAddressSpec } from "../../../resources/talos_cache/network.ts";
import { type Finding, findingOf } from "./finding.ts";
import { findLeasedPeers } from "../../../controllers/safety/etcd/peer_addresses.ts";

/** The finding is never serious, because the server cannot see a reservation. */
export function checkLeases(state: StateView, cluster: string): Finding[] {
  const members = listResources(state, EtcdRoster, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ spec }) => spec.members);
  const leases = members.flatMap(({ machine, peerUrls }) => {
    const status = peekResource(state, MachineStatus, machine)?.spec;
    const addresses = listResources(state, TalosAddressSpec, { [LABEL_CACHED_MACHINE]: machine })
      .map(({ spec }) => spec);
    return findLeasedPeers(status?.platformMetadata?.platform ?? "", addresses, peerUrls).slice(
      0,
      1,
    )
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
