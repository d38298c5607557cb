// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects to the Talos API of a node at its own address, as `talosctl` does. @module */

import { isIP } from "node:net";
import { CodedError } from "../lib/base/errors.ts";
import { formatHostPort, type HostPort, parseHostPort } from "../lib/lang/host_port.ts";
import { createChannel } from "../lib/rpc/client.ts";
import { Metadata } from "../lib/rpc/grpc/metadata.ts";
import { dialTcp } from "../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import { TALOS_LIMITS } from "./limits.ts";
import { MachineClients, type TalosSession } from "./session.ts";
import { TALOS_API_PORT } from "./target.ts";

/** The way to a node. */
export interface NodeRoute {
  /** A host name or an IP address, with an optional port. */
  readonly address: string;
  /** A control plane that forwards the calls, as an endpoint in a talosconfig does. */
  readonly via?: string | undefined;
  /** PEM texts. */
  readonly credentials: { readonly ca: string; readonly crt: string; readonly key: string };
}

const DIAL_TIMEOUT_MS = 10_000;

/**
 * Parses the address of a node or an endpoint, in the forms that a talosconfig allows.
 *
 * @throws CodedError `invalidArgument`
 */
export function parseNodeAddress(text: string): HostPort {
  const bare = text.replace(/^(?:https|grpc):\/\//i, "").replace(/\/$/, "");
  const parsed = isIP(bare) === 0
    ? parseHostPort(bare) ?? parseHostPort(`${bare}:${TALOS_API_PORT}`)
    : { host: bare, port: TALOS_API_PORT };
  if (parsed !== undefined && /^[\w.:%-]+$/.test(parsed.host)) return parsed;
  throw new CodedError(
    "invalidArgument",
    `A node's address must be a host name or an IP address, with an optional port: got "${text}"`,
  );
}

/**
 * Creates the clients of a node. The first call connects, and the caller closes `channel`.
 *
 * @param beforeDial Runs before each connection, and may refuse it.
 */
export function openNode(
  { address, via, credentials: { ca, crt, key } }: NodeRoute,
  beforeDial?: () => Promise<void>,
): TalosSession {
  const { host, port } = parseNodeAddress(via ?? address);
  const name = isIP(host) === 0 ? { serverName: host } : { verifyAddress: host };
  const node = parseNodeAddress(address).host;
  const channel = createChannel({
    authority: formatHostPort({ host, port }),
    scheme: "https",
    limits: TALOS_LIMITS,
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    dial: async (signal) => {
      await beforeDial?.();
      const stream = await dialTcp({ hostname: host, port, signal });
      return await wrapTlsClient(stream, { ca, cert: crt, key, ...name });
    },
    sign: via === undefined ? undefined : () => Metadata.from({ node }),
  });
  return new MachineClients(channel, () => true);
}
