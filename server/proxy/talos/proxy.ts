// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the Talos API of all machines on the server's port. It authorizes each call, forwards it
 * to the named machines, and merges their replies as Talos's apid does.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { redactLogLine } from "../../../link/logs/log_secrets.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import {
  type CallContext,
  type MessageSink,
  type RawMethod,
  rawService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { knownTokens } from "../../join/known_tokens.ts";
import type { MachineConnections } from "./connections.ts";
import { ALLOWED_METHODS, type AllowedMethod, REFUSED } from "./methods.ts";
import { asList, failureMessage, nameList, nameMessage } from "./naming.ts";
import { type Destination, findNodes, type Node, readDestination } from "./nodes.ts";
import { repliesOf } from "./secrets.ts";

export interface TalosProxyOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly connections: Pick<MachineConnections, "use">;
  /** Called after a machine has accepted a shutdown request. */
  readonly onShutdown?: (machineId: string) => Promise<void>;
}

/** One proxied call from a user. */
interface ProxiedCall {
  readonly method: AllowedMethod;
  readonly request: Uint8Array;
  readonly call: CallContext;
  /** Overrides the caller's deadline. */
  readonly timeoutMs?: number;
}

/** Open `talosctl` calls of an account. @limit Server */
export const MAX_OPEN_CALLS = 2_000;
/** The largest message that Talos clients accept. */
const MAX_JOINED_BYTES = 32 * 1024 * 1024;

/** The timeout of a call on behalf of another API, whose callers may be queued, in ms. */
const DELEGATED_CALL_TIMEOUT_MS = 15_000;

/** Forwards Talos API calls to machines. */
export class TalosProxy {
  readonly #options: TalosProxyOptions;
  readonly #openCalls = new Map<string, number>();

  constructor(options: TalosProxyOptions) {
    this.#options = options;
  }

  /** The gRPC services of the Talos API, including handlers for the refused methods. */
  services(): Service[] {
    const serviceOf = (path: string, handler: RawMethod): Service => {
      const [, service = "", name = ""] = path.split("/");
      return rawService(service, { [name]: handler });
    };
    return [
      // On the wire, a unary reply is a stream with one message.
      ...ALLOWED_METHODS.map((method) =>
        serviceOf(method.path, {
          serverSink: (request, call, sink) => this.#serve({ method, request, call }, sink),
        })
      ),
      ...[...REFUSED].map(([path, advice]) =>
        serviceOf(path, { bidi: (_, call) => this.#refuse(call, advice) })
      ),
    ];
  }

  /** Calls one machine for the caller of another API, under the same rules. */
  async tell(call: CallContext, machine: string, path: string, request: Uint8Array): Promise<void> {
    const method = ALLOWED_METHODS.find((each) => each.path === path);
    if (method === undefined) throw new TypeError(`"${path}" is not an allowed Talos API method`);
    const order = { method, request, call, timeoutMs: DELEGATED_CALL_TIMEOUT_MS };
    for (const node of this.#admit(order, { cluster: undefined, names: [machine] })) {
      await this.#forward(order, node, () => {});
    }
  }

  #refuse(call: CallContext, advice: string): never {
    const { authorizer } = this.#options;
    const reason = `Cannot call ${call.path.split("/")[2]} through the server: ${advice}`;
    const refusal = { full_method_name: call.path, reason };
    authorizer.audit(call, authorizer.principalOf(call), { type: "refusal", details: { refusal } });
    throw new CodedError("permissionDenied", reason);
  }

  /** Resolves the target machines. Throws unless the caller is authorized for all of them. */
  #admit({ method, call }: ProxiedCall, destination: Destination): Node[] {
    const { authorizer, state } = this.#options;
    const principal = authorizer.principalOf(call);
    // Authorize before any lookup, so that errors do not reveal whether a cluster exists.
    authorizer.require(
      principal,
      destination.cluster === undefined ? "None" : "Reader",
      destination.cluster,
    );
    if (destination.names.length === 0 && method.role !== "Reader") {
      // Any control plane can answer a read, but a change such as a reboot needs an explicit
      // target.
      throw new CodedError(
        "invalidArgument",
        `Cannot call ${method.path} without a machine: name one with --nodes`,
      );
    }
    const seen = new Map<string | undefined, boolean>();
    const nodes = findNodes(state, destination, (cluster) => {
      const maySee = seen.get(cluster) ??
        satisfies(authorizer.permissionsOn(principal, cluster).role, "Reader");
      seen.set(cluster, maySee);
      return maySee;
    });
    const byCluster = Map.groupBy(nodes, ({ cluster }) => cluster);
    for (const cluster of byCluster.keys()) {
      // A machine outside a cluster has no cluster credentials, so even reading it needs an
      // Operator.
      const isUnlocked = cluster === undefined && method.role === "Reader";
      authorizer.require(principal, isUnlocked ? "Operator" : method.role, cluster);
    }
    for (const [cluster, members] of byCluster) {
      const machines = members.map(({ machineId }) => machineId);
      const access = { full_method_name: method.path, cluster_name: cluster, machines };
      authorizer.audit(call, principal, {
        type: "talos_access",
        cluster,
        details: { talos_access: access },
      });
    }
    return nodes;
  }

  async #serve(order: ProxiedCall, sink: MessageSink): Promise<void> {
    const { call, method } = order;
    const nodes = this.#admit(order, readDestination(call.metadata));
    const naming = call.metadata.has("nodes") ? method.naming : "none";
    if (naming === "none" && nodes.length > 1) {
      throw new CodedError(
        "invalidArgument",
        `Cannot call ${method.path}: one-2-many proxying is not supported; name one machine`,
      );
    }
    using _counted = this.#count(this.#options.authorizer.principalOf(call).identity, nodes.length);
    if (naming === "inList") return await sink.send(await this.#joinReplies(order, nodes));
    await Promise.all(
      nodes.map((node) =>
        this.#forward(
          order,
          node,
          (reply) => sink.send(naming === "none" ? reply : nameMessage(reply, node.name)),
        )
          .catch((error) => sink.send(failureAmong(nodes, node, error)))
      ),
    );
  }

  /** Merges the replies of all machines, in the order in which the caller named them. */
  async #joinReplies(order: ProxiedCall, nodes: readonly Node[]): Promise<Uint8Array> {
    let sizeBytes = 0;
    const replyOf = async (node: Node): Promise<Uint8Array> => {
      let named: Uint8Array = new Uint8Array();
      await this.#forward(order, node, (reply) => {
        named = nameList(reply, node.name);
        if (sizeBytes + named.length > MAX_JOINED_BYTES) {
          throw new CodedError(
            "resourceExhausted",
            "The replies exceed 32 MiB; name fewer machines with --nodes (the limit is for all machines of one Talos API call)",
          );
        }
        sizeBytes += named.length;
      });
      return named;
    };
    return Buffer.concat(
      await Promise.all(
        nodes.map((node) =>
          replyOf(node).catch((error) => asList(failureAmong(nodes, node, error)))
        ),
      ),
    );
  }

  /** Forwards a call. The next reply is read after `take` finishes, which gives backpressure. */
  async #forward(
    { method, request, call, timeoutMs = call.deadlineMs }: ProxiedCall,
    node: Node,
    take: (reply: Uint8Array) => Promise<void> | void,
  ): Promise<void> {
    const { connections, authorizer, state } = this.#options;
    const known = (): readonly string[] => knownTokens(state, node.machineId);
    const requireRole = (role: "Operator" | "Admin"): void =>
      authorizer.require(authorizer.principalOf(call), role, node.cluster);
    const options = {
      // The caller's metadata is dropped: it has a signature, and could set a role or a next hop.
      metadata: { "talos-role": method.talosRole },
      signal: call.signal,
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
    };
    try {
      await connections.use(node, async (channel) => {
        const { path } = method;
        const replies = repliesOf({ channel, path, request, options, known, requireRole });
        for await (const reply of replies) await take(reply);
      });
      if (method.path.endsWith("/Shutdown")) await this.#options.onShutdown?.(node.machineId);
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      const text = redactLogLine(formatError(error), known());
      // A client that receives "unauthenticated" deletes its key.
      if (error.code !== "unavailable" && error.code !== "unauthenticated") {
        throw new CodedError(error.code, text);
      }
      throw new CodedError("unavailable", `Cannot reach machine "${node.name}": ${text}`);
    }
  }

  #count(identity: string, calls: number): Disposable {
    const add = (count: number): void => {
      const open = (this.#openCalls.get(identity) ?? 0) + count;
      if (open > MAX_OPEN_CALLS) {
        throw new CodedError(
          "resourceExhausted",
          `Cannot call machines: "${identity}" would have ${open} calls open, the limit is ` +
            `${MAX_OPEN_CALLS}; name fewer machines or end some streams of the Talos API, such as "talosctl logs -f"`,
        );
      }
      if (open === 0) this.#openCalls.delete(identity);
      else this.#openCalls.set(identity, open);
    };
    add(calls);
    return { [Symbol.dispose]: () => add(-calls) };
  }
}

/** With several machines a failure becomes a message in the reply; with one it fails the call. */
function failureAmong(nodes: readonly Node[], { name }: Node, error: unknown): Uint8Array {
  if (nodes.length === 1 || !(error instanceof CodedError)) throw error;
  return failureMessage(error, name);
}
