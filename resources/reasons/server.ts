// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why the server has lost contact with machines that may have no fault of their own. @module */

import { codesOf, defineReasons, type Reason } from "../../lib/base/reason.ts";
import { RENEW_CERTIFICATE, step } from "./advice.ts";
import { Fitted } from "./fitted_remedies.ts";
import { NO_LOSS } from "./remedy.ts";

const RESTORE_NETWORK = {
  description: "Restore the network between the server and the machines: check both uplinks, and " +
    "that firewalls let WireGuard's UDP port through. Reboot nothing that still answers on its own network.",
  action: "restoreNetwork",
  loss: NO_LOSS,
} as const;

/** The order is that of suspicion: an earlier fault can cause a later one. */
export const ServerReason = defineReasons({
  ServerClockSkew: {
    severity: "actionRequired",
    message: (skew: string) => `the server's clock is ${skew} the clocks of its control planes`,
    description: "The clocks differ by more than 5 minutes, so the server and its clusters may " +
      "reject each other's certificates. The workloads are not affected.",
    remedies: [
      step(
        "Correct the clock of the server's host, for example with `timedatectl set-ntp true`. The server needs no restart.",
        NO_LOSS,
      ),
      step(
        "If `date -u` on that host is right, give the machines a time server that works.",
        NO_LOSS,
      ),
    ],
  },
  WireGuardUnreachable: {
    severity: "actionRequired",
    message: (machines: string, port: string) =>
      `${machines} the server over TCP, but not WireGuard's UDP port ${port}`,
    description: "A machine has joined, so it runs, but no WireGuard handshake has followed. " +
      "A firewall drops UDP, or `wireguard.advertisedEndpoint` is wrong.",
    remedies: [
      step(
        "Open the UDP port in every firewall between the machines and the server. The machines need no reboot.",
        NO_LOSS,
      ),
      step(
        "Correct `wireguard.advertisedEndpoint`, if the machines cannot reach that address, and restart the server.",
        NO_LOSS,
      ),
      step(
        "If their network allows no UDP, boot the machines from media that use WireGuard over gRPC.",
        NO_LOSS,
      ),
    ],
  },
  ServerNameNotResolved: {
    severity: "actionRequired",
    message: (name: string) => `the server's DNS name ${name} no longer resolves`,
    description: "The server has resolved the name that machines join it by, and no longer can. " +
      "Tunnels stay up, but a machine that reboots may not return, so rollouts and auto-repair wait.",
    remedies: [
      step(
        "Restore the DNS record, or the DNS server and the way to it. Reboot no machine before that.",
        NO_LOSS,
      ),
      step(
        "If only the machines need to know the name, add it to /etc/hosts on the server's host.",
        NO_LOSS,
      ),
    ],
  },
  ServerCertificateExpired: {
    severity: "actionRequired",
    message: (port: number, time: string) =>
      `the server's TLS certificate on port ${port} expired at ${time}`,
    description: "Clients refuse the certificate. On the join port, tunnels over UDP stay up, " +
      "but a machine that reboots does not return, so rollouts and auto-repair wait.",
    remedies: RENEW_CERTIFICATE,
  },
  SiteUnreachable: {
    severity: "actionRequired",
    message: (machines: string) =>
      `the server has lost contact with ${machines} at once; their workloads may still be running`,
    description: "The tunnels of several machines have ended within two minutes, and no other " +
      "machine of their network has one. The server cannot tell a network fault from a power cut.",
    remedies: [RESTORE_NETWORK, Fitted.repairSite],
  },
  ClusterUnreachable: {
    severity: "actionRequired",
    message:
      "the server has lost contact with the whole cluster; its workloads may still be running",
    description: "No machine of a cluster that has been ready is connected, and no planned " +
      "change explains that. `ctl explain` and the web interface report this code.",
    remedies: [RESTORE_NETWORK, Fitted.powerOn],
  },
});

const NAME_NETWORKS = codesOf(ServerReason.WireGuardUnreachable, ServerReason.SiteUnreachable);

/** The message of a cause for a Reader of one cluster, who may not know the networks of others. */
export function messageInCluster({ code, message }: Pick<Reason, "code" | "message">): string {
  return NAME_NETWORKS.has(code)
    ? `the network between the server and machines has a fault (${code})`
    : message;
}
