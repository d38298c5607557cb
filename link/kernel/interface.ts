// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates, configures and deletes the kernel WireGuard interface. @module */

import { Buffer } from "node:buffer";
import { CodedError } from "../../lib/base/errors.ts";
import type { PortRange } from "../../lib/base/port_range.ts";
import { type Libc, openLibc } from "../system/libc.ts";
import { MTU } from "../wireguard/messages.ts";
import { getFamily, readFamily } from "./genetlink.ts";
import { buildIngressFilter } from "./ingress_filter.ts";
import { lockInterface, lockName } from "./interface_lock.ts";
import type { NetlinkRequest } from "./netlink.ts";
import {
  NETLINK_GENERIC,
  NETLINK_ROUTE,
  type NetlinkAnswer,
  type NetlinkSocket,
  openNetlink,
} from "./netlink_socket.ts";
import { ENODEV, netlinkError, type Step } from "./netlink_error.ts";
import {
  addAddress,
  addClsactQdisc,
  addIngressFilter,
  bringUp,
  createLink,
  deleteLink,
  findLink,
  type LinkDescription,
  readLink,
  setAlias,
} from "./rtnetlink.ts";
import {
  type DeviceReport,
  getDevice,
  type PeerChange,
  readDevice,
  removePeer,
  removePeers,
  setDevice,
  setPeer,
  WIREGUARD,
} from "./wireguard_messages.ts";

/** The interface alias that marks an interface as created by this program. */
const ALIAS = "batuta";

/** The configuration of a kernel WireGuard interface. */
export interface KernelInterfaceOptions {
  /** At most 15 characters. */
  readonly name: string;
  /** 16 bytes. */
  readonly address: Uint8Array;
  /** The length of the prefix that is routed into the tunnel. */
  readonly prefixLength: number;
  /** 32 bytes. */
  readonly privateKey: Uint8Array;
  /** In base64. Identifies an interface that an earlier process of this server left behind. */
  readonly publicKey: string;
  /** UDP port; 0 picks a free one. */
  readonly port: number;
  /** The ports to which machines may connect; all ports by default. */
  readonly openPorts?: readonly PortRange[];
}

/** The state of the interface and its peers, as the kernel reports it. */
export interface InterfaceReport {
  readonly reports: readonly DeviceReport[];
  /** Whether peers may be missing from the report, because they changed during the dump. */
  readonly isInterrupted: boolean;
}

/** An interface that is up. */
export interface KernelInterface {
  readonly port: number;
  /**
   * Adds or changes a peer.
   *
   * @throws CodedError `invalidArgument` for an endpoint without an address, `unavailable` when the
   *   interface is gone.
   */
  setPeer(change: PeerChange): void;
  removePeer(publicKey: Uint8Array): void;
  read(): InterfaceReport;
  /** Rejects if the interface is deleted; never resolves. */
  readonly failed: Promise<never>;
  /** Removes the interface. */
  close(): void;
}

/** The sockets and the lock of one interface. */
interface Kernel {
  readonly route: NetlinkSocket;
  readonly generic: NetlinkSocket;
  /** The generic netlink family ID of WireGuard. */
  family(): number;
  close(): void;
}

/**
 * Creates an interface and brings it up. An interface that a killed process left behind is removed
 * first.
 *
 * @throws CodedError `unsupported` if the kernel lacks a required feature, `permissionDenied`
 * without CAP_NET_ADMIN, `alreadyExists` if another program uses the name, `unavailable` if the
 * port is in use.
 */
export function openKernelInterface(options: KernelInterfaceOptions): KernelInterface {
  const { name } = options;
  const kernel = openKernel(name);
  if (kernel === undefined) {
    throw new CodedError(
      "alreadyExists",
      `Cannot create interface "${name}": another process on this host uses it and holds its lock (socket "@${
        lockName(name)
      }")`,
    );
  }
  let index: number | undefined;
  try {
    removeOurs(kernel, options);
    must(kernel.route, `create interface "${name}"`, createLink(name, WIREGUARD), "create");
    index = find(kernel, name)?.index;
    if (index === undefined) {
      throw netlinkError(`find interface "${name}"`, { errno: ENODEV, text: "" });
    }
    configure(kernel, index, options);
    return opened(kernel, index, name);
  } catch (error) {
    release(kernel, index);
    throw error;
  }
}

/** Removes the interface if it still exists, closes the sockets and releases the lock. */
function release(kernel: Kernel, index: number | undefined): void {
  try {
    if (index !== undefined) remove(kernel, index);
  } finally {
    kernel.close();
  }
}

/**
 * Removes an interface that a killed process left behind, if this process has the privileges. Its
 * port and address would conflict with a tunnel in another mode.
 *
 * @param publicKey In base64; identifies the interface as this server's.
 */
export function removeAbandoned(name: string, publicKey: string): void {
  let kernel: Kernel | undefined;
  try {
    kernel = openKernel(name);
    if (kernel !== undefined) removeOurs(kernel, { name, publicKey });
  } catch {
    // Best effort: if a leftover interface remains, starting the tunnel reports the conflict.
  } finally {
    kernel?.close();
  }
}

/**
 * Takes the lock and opens the netlink sockets. Returns `undefined` if another process holds the
 * lock.
 */
function openKernel(name: string): Kernel | undefined {
  const libc: Libc = openLibc();
  const undo: (() => void)[] = [() => libc.close()];
  const close = (): void => {
    for (const step of undo.splice(0).reverse()) step();
  };
  try {
    const lock = lockInterface(libc, name);
    if (lock === undefined) {
      close();
      return undefined;
    }
    undo.push(() => libc.symbols.close(lock));
    const route = openNetlink(libc, NETLINK_ROUTE);
    undo.push(() => route.close());
    const generic = openNetlink(libc, NETLINK_GENERIC);
    undo.push(() => generic.close());
    let family: number | undefined;
    return {
      route,
      generic,
      family: () => family ??= findFamily(generic),
      close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

function findFamily(generic: NetlinkSocket): number {
  const { messages } = must(generic, "find WireGuard", getFamily(WIREGUARD), "family");
  const [message] = messages;
  if (message === undefined) throw netlinkError("find WireGuard", { errno: ENODEV, text: "" });
  return readFamily(message.payload);
}

function find({ route }: Kernel, name: string): LinkDescription | undefined {
  const answer = route.call(findLink(name));
  if (answer.errno === ENODEV) return undefined;
  if (answer.errno !== 0) throw netlinkError(`find interface "${name}"`, answer);
  const [message] = answer.messages;
  return message === undefined ? undefined : readLink(message.payload);
}

/** Removes a WireGuard interface. */
function remove({ route, generic, family }: Kernel, index: number): NetlinkAnswer {
  // The kernel synchronizes with all CPUs before it frees a peer. Deleting the interface does so
  // once per peer (18 ms each on two emulated CPUs); removing all peers first does so only once.
  generic.call(removePeers(family(), index));
  return route.call(deleteLink(index));
}

/**
 * Removes an existing interface with our name if it is ours. Holding the lock proves that no
 * process uses it.
 */
function removeOurs(
  kernel: Kernel,
  { name, publicKey }: Pick<KernelInterfaceOptions, "name" | "publicKey">,
): void {
  const link = find(kernel, name);
  if (link === undefined) return;
  if (!isOurs(kernel, link, publicKey)) {
    throw new CodedError(
      "alreadyExists",
      `Cannot create interface "${name}": a "${link.kind}" interface already has this name; ` +
        "remove or rename it",
    );
  }
  const answer = remove(kernel, link.index);
  if (answer.errno !== 0) throw netlinkError(`remove interface "${name}"`, answer);
}

/**
 * Whether a WireGuard interface has our alias, our key, or no key (its creator was killed before
 * setting one).
 */
function isOurs(kernel: Kernel, { index, kind, alias }: LinkDescription, ours: string): boolean {
  if (kind !== WIREGUARD) return false;
  if (alias === ALIAS) return true;
  const { reports } = readInterface(kernel, index);
  const key = reports.find(({ publicKey }) => publicKey !== undefined)?.publicKey;
  return key === undefined || Buffer.from(key).toString("base64") === ours;
}

function configure(kernel: Kernel, index: number, options: KernelInterfaceOptions): void {
  const { name, address, prefixLength, privateKey, port, openPorts } = options;
  const { route, generic } = kernel;
  const make = (what: string, request: NetlinkRequest, step?: Step): void =>
    void must(route, `${what} of interface "${name}"`, request, step);
  make("set the alias", setAlias(index, ALIAS));
  const key = setDevice(kernel.family(), index, { privateKey, port });
  must(generic, `set the key of interface "${name}"`, key);
  // Install the filter before the interface is up and can receive packets.
  make("create the ingress filter", addClsactQdisc(index), "filter");
  make(
    "create the ingress filter",
    addIngressFilter(index, buildIngressFilter(address, openPorts)),
    "filter",
  );
  make("set the address", addAddress(index, address, prefixLength), "address");
  make(`open UDP port ${port}`, bringUp(index, MTU), "up");
}

function opened(kernel: Kernel, index: number, name: string): KernelInterface {
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  const family = kernel.family();
  const guarded = <T>(run: () => T): T => {
    try {
      return run();
    } catch (error) {
      // The interface was deleted externally, together with all its peers.
      if (error instanceof CodedError && error.details["errno"] === ENODEV) failure.reject(error);
      throw error;
    }
  };
  const { reports } = readInterface(kernel, index);
  const port = reports.find(({ listenPort }) => listenPort !== undefined)?.listenPort ?? 0;
  return {
    port,
    failed: failure.promise,
    setPeer: (change) =>
      guarded(() =>
        void must(
          kernel.generic,
          `change a peer of interface "${name}"`,
          setPeer(family, index, change),
        )
      ),
    removePeer: (publicKey) =>
      guarded(() =>
        void must(
          kernel.generic,
          `remove a peer of interface "${name}"`,
          removePeer(family, index, publicKey),
        )
      ),
    read: () => guarded(() => readInterface(kernel, index)),
    close: () => release(kernel, index),
  };
}

function readInterface(kernel: Kernel, index: number): InterfaceReport {
  const request = getDevice(kernel.family(), index);
  const { messages, isInterrupted } = must(kernel.generic, "read the peers", request);
  return { reports: messages.map(({ payload }) => readDevice(payload)), isInterrupted };
}

function must(
  socket: NetlinkSocket,
  what: string,
  request: NetlinkRequest,
  step?: Step,
): NetlinkAnswer {
  const answer = socket.call(request);
  if (answer.errno !== 0) throw netlinkError(what, answer, step);
  return answer;
}
