// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The tunnel device that uses kernel WireGuard. Programs use ordinary sockets on the tunnel
 * address. It needs CAP_NET_ADMIN and the WireGuard kernel module.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { ipv6Bytes } from "../addresses.ts";
import type { DeviceOptions } from "./device_core.ts";
import { openKernelInterface, removeAbandoned } from "../kernel/interface.ts";
import { KernelPeers } from "../kernel/kernel_peers.ts";
import { createRelays } from "../kernel/relays.ts";
import { keyBytes, publicKeyOf } from "../wireguard/keys.ts";
import { createPeerTable } from "../peer_table.ts";
import { INTERFACE_NAME, PREFIX_LENGTH, type TunDevice } from "./tun_device.ts";
import { localIdentity } from "../wireguard/handshake.ts";

/** The device options that apply to kernel WireGuard. */
export type KernelDeviceOptions = Pick<
  DeviceOptions,
  "privateKey" | "port" | "bindAddress" | "address" | "openPorts"
>;

/**
 * Starts a device.
 *
 * @throws CodedError `invalidArgument` for a malformed key or address, `unavailable` when the port
 *   is taken, `unsupported`, `permissionDenied` or `alreadyExists` as `openKernelInterface` does.
 */
export async function startKernelDevice(options: KernelDeviceOptions): Promise<TunDevice> {
  if ((options.bindAddress ?? "::") !== "::") {
    throw new CodedError(
      "invalidArgument",
      `Cannot bind "${options.bindAddress}": kernel WireGuard always listens on all addresses`,
    );
  }
  const privateKey = keyBytes(options.privateKey, "private key");
  const identity = localIdentity(privateKey);
  const kernel = openKernelInterface({
    name: INTERFACE_NAME,
    address: ipv6Bytes(options.address),
    prefixLength: PREFIX_LENGTH,
    privateKey,
    publicKey: Buffer.from(identity.publicKey).toString("base64"),
    port: options.port,
    ...(options.openPorts === undefined ? {} : { openPorts: options.openPorts }),
  });
  const relays = createRelays(kernel.port);
  const failed = Promise.race([kernel.failed, relays.failed]);
  failed.catch(() => {});
  return await Promise.resolve({
    // The kernel's TCP connections to a removed peer simply time out. The kernel reports wall-clock
    // times, so no offset is needed.
    peers: createPeerTable(new KernelPeers(kernel, relays, identity), () => {}, () => 0),
    packets: relays,
    port: kernel.port,
    // The socket is inside the kernel.
    receiveBufferBytes: undefined,
    failed,
    close() {
      relays.close();
      kernel.close();
      return Promise.resolve();
    },
  });
}

/**
 * Removes the interface that a killed process in kernel mode left behind, before a device of
 * another mode starts. Does nothing without the required privileges.
 *
 * @throws CodedError `invalidArgument` for a malformed key.
 */
export function clearKernelDevice({ privateKey }: Pick<DeviceOptions, "privateKey">): void {
  removeAbandoned(INTERFACE_NAME, publicKeyOf(privateKey));
}

/**
 * Adds a hint about a leftover interface to a "port in use" error, for a process that cannot check
 * for one.
 */
export function withAbandonedHint(error: unknown): unknown {
  if (codeOf(error) !== "unavailable") return error;
  return new CodedError(
    "unavailable",
    `${
      formatError(error)
    }; if a server was killed on this host in WireGuard mode "kernel", its network interface still uses the ` +
      `port: remove it with "ip link delete ${INTERFACE_NAME}"`,
  );
}
