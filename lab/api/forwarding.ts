// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Routes a call by its `node` or `nodes` metadata. A control plane forwards the call to another
 * machine of its cluster; a worker accepts only its own name.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { CalledMethod } from "../../lib/rpc/grpc/call_observer.ts";
import type { CallContext, RawMethod, Service } from "../../lib/rpc/grpc/service.ts";
import { type Boot, clusterIdOf, isControlPlane } from "../boot/boot.ts";
import { isDirectlyReachable } from "../network/direct.ts";
import type { PeerApi } from "../world.ts";

/**
 * The machine that a call is for; `undefined` for this machine.
 *
 * @throws CodedError if the call cannot be forwarded.
 */
export function findTarget(
  boot: Boot,
  { metadata }: CallContext,
  { service }: Pick<CalledMethod, "service">,
): PeerApi | undefined {
  const key = metadata.has("nodes") ? "nodes" : "node";
  const [target, ...others] = metadata.getAll(key).map(String);
  if (target === undefined) return undefined;
  const refusal = new CodedError("permissionDenied", "no request forwarding");
  // Machines that are reachable only through the tunnel cannot reach each other.
  if (!isDirectlyReachable(boot) && boot.core.world.site === undefined) throw refusal;
  const isLocal = others.length === 0 &&
    [boot.core.hardware.address, boot.hostname, "127.0.0.1", "localhost"].includes(target);
  if (!isControlPlane(boot)) {
    if (isLocal) return undefined;
    throw refusal;
  }
  if (key === "nodes" && service === "cosi.resource.State") {
    throw new CodedError("invalidArgument", `one-2-many proxying is not supported for ${service}`);
  }
  if (others.length > 0) {
    throw new CodedError("unimplemented", "an emulated machine forwards a call to one node only");
  }
  if (isLocal) return undefined;
  const peer = boot.core.world.cluster(clusterIdOf(boot) ?? "").apis.get(target);
  if (peer?.isListening() === true) return peer;
  throw new CodedError("unavailable", `dial tcp ${target}:50000: connect: no route to host`);
}

/** Makes each method of a service run on the machine that the call is for. */
export function withForwarding(boot: Boot, roles: ReadonlySet<string>, own: Service): Service {
  const methods = own.methods.map((method) => {
    const [kind = ""] = Object.keys(method.handler);
    const route = (...args: [unknown, CallContext, ...unknown[]]): unknown => {
      const { handler } = findTarget(boot, args[1], method)?.servedTo(roles).services
        .flatMap(({ methods }) => methods).find(({ path }) => path === method.path) ?? method;
      return Reflect.apply(Reflect.get(handler, kind), handler, args);
    };
    return { ...method, handler: { [kind]: route } as unknown as RawMethod };
  });
  return { name: own.name, methods };
}
