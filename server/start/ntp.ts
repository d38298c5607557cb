// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the built-in time server. @module */

import { Counter } from "prom-client";
import { CodedError } from "../../lib/base/errors.ts";
import { createSynchronizationCheck, serveSntp } from "../../link/sntp/server.ts";
import { bindUdp, type UdpBind } from "../../link/udp/udp.ts";
import { bindServerUdp } from "../../link/udp/udp_library.ts";
import { type Context, inBackground } from "./context.ts";

/**
 * Opens the UDP port if the time server is enabled, and returns its number. The port is outside the
 * tunnel, because a machine with a wrong clock cannot verify the certificate of the join port.
 */
export function startNtp(context: Context): number | undefined {
  const { config, clock, log, registry, cleanup } = context;
  const requests = new Counter({
    name: "batuta_ntp_requests_total",
    help: "Time server requests, by result: answered, unsynchronized, invalid or rate_limited",
    labelNames: ["result"],
    registers: [registry],
  });
  if (!config.ntp.enabled) return undefined;
  const socket = cleanup.adopt(openSocket(config), (socket) => socket.close());
  const check = createSynchronizationCheck(clock);
  let wasSynchronized = true;
  const isSynchronized = (): boolean => {
    const isNow = check();
    if (isNow && !wasSynchronized) log.info("time server is synchronized again");
    if (!isNow && wasSynchronized) {
      const reason = "the host's clock has jumped, or is behind the last confirmed time";
      log.warn("time server is unsynchronized", { reason });
    }
    return wasSynchronized = isNow;
  };
  isSynchronized();
  const onResult = (result: string): void => requests.inc({ result });
  const nowMs = (): number => clock.nowMs();
  inBackground(context, serveSntp(socket, { nowMs, isSynchronized, onResult }));
  return socket.port;
}

function openSocket(
  { ntp: { bindAddress: { host, port } }, permissions }: Context["config"],
): UdpBind {
  // The runtime's own socket could answer only the allowed hosts.
  const bind = permissions.allowedHosts === undefined ? bindUdp : bindServerUdp;
  try {
    return bind(host || "::", port);
  } catch (cause) {
    throw new CodedError(
      "unavailable",
      "Cannot start the time server at ntp.bindAddress; a port below 1024 needs " +
        "CAP_NET_BIND_SERVICE, and no other NTP server may use the port",
      { cause },
    );
  }
}
