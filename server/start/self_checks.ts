// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects the checks of the server itself to its tunnel, resolver and listeners. @module */

import { lookup } from "node:dns/promises";
import { readApiServerTime } from "../../adapters/kubernetes/api_server_time.ts";
import type { ObserveFaults } from "../../controllers/fleet/system/server_fault.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { isAddress } from "../../lib/lang/ip.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { formerJoinPorts } from "../config/former_urls.ts";
import { endOf } from "../metrics/expiries.ts";
import { certificatesCheck } from "../self_check/certificates.ts";
import { clockCheck } from "../self_check/clock.ts";
import { namesChecks } from "../self_check/names.ts";
import { observeFaults } from "../self_check/rounds.ts";
import { siteCheck, wireguardCheck } from "../self_check/tunnels.ts";
import type { Context } from "./context.ts";
import type { MachineChannel } from "./machine_channel.ts";

/** Creates the source of the ServerFaults. */
export function selfChecks(
  { config, clock, load, tlsListeners }: Context,
  state: StateCore,
  { tunnel, monitor }: Pick<MachineChannel, "tunnel" | "monitor">,
): ObserveFaults {
  const { machineApiAdvertisedUrl, wireguardEndpoints, siderolink } = config;
  const joinPorts = [siderolink.bindAddress, ...formerJoinPorts(config)].map(({ port }) => port);
  const listCertificates = () =>
    tlsListeners.map(({ port, certFile }) => ({
      port,
      isForMachines: joinPorts.includes(port),
      expiresMs: endOf(() => readKeyFile(certFile)),
    }));
  // An overloaded server may be late with its handshakes.
  const listUnanswered = () => load.isOverloaded ? [] : monitor.listUnanswered();
  const hosts = [machineApiAdvertisedUrl, ...wireguardEndpoints].map(({ host }) => host)
    .filter((host) => !isAddress(host) && mayLookUp(host));
  const ofTunnels = [
    clockCheck(state, (...call) => readApiServerTime(tunnel.net, ...call), clock.nowMs),
    wireguardCheck(state, listUnanswered, wireguardEndpoints.map(({ port }) => port)),
    siteCheck(state),
  ];
  const checks = [
    ...config.wireguard.enabled ? ofTunnels : [],
    ...namesChecks(state, hosts, lookup),
    certificatesCheck(state, listCertificates, clock.nowMs),
  ];
  return ({ signal }) => observeFaults(checks, clock, signal);
}

/** `permissions.allowedHosts` can forbid the lookup, which is no fault of the name. */
function mayLookUp(host: string): boolean {
  return Deno.permissions.querySync({ name: "net", host }).state === "granted";
}
