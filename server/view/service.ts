// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC service that answers the web UI and `ctl`: subscriptions, either alone or in the session
 * of a browser tab, the search, and the doctor.
 *
 * @module
 */

import type { Runtime } from "../../lib/cosi/engine/runtime.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { parseMachineId } from "../../lib/base/ids.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";
import {
  type SubscribeRequest,
  SubscribeRequestSchema,
  ViewService,
} from "../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ChangePage } from "../../resources/system/server.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import {
  type CallContext,
  decodeRequest,
  implementService,
  type MessageSink,
  rawService,
  type Service,
} from "../../lib/rpc/grpc/service.ts";
import type { Announcements } from "./announcement_feed.ts";
import { derivedFeed } from "./derived_feed.ts";
import type { DoctorSource } from "./doctor/finding.ts";
import { explanationFeed } from "./explain/feed.ts";
import { fleetFeed } from "./fleet/feed.ts";
import type { Fleet } from "./fleet/table.ts";
import { logFeed, type LogSource } from "./log_feed.ts";
import { progressFeed, type ProgressSource } from "./progress/feed.ts";
import type { Feed, Subscription } from "./subscription.ts";
import { resourceFeed, type ResourceSource } from "./resource_feed.ts";
import { search } from "./search.ts";
import { Session, type SessionOptions } from "./session.ts";
import { usageFeed, type UsageSource } from "./usage_feed.ts";
import { createFilteredView } from "./filtered_view.ts";
import { readOpenProblems } from "./explain/open_problems.ts";
import { problemsFeed } from "./explain/problems_feed.ts";
import { machineFinder } from "./fleet/row.ts";

export interface ViewOptions
  extends SessionOptions, ResourceSource, LogSource, UsageSource, ProgressSource {
  readonly runtime: ProgressSource["runtime"] & Pick<Runtime, "resynced">;
  readonly fleet: Fleet;
  readonly doctor: DoctorSource;
  readonly announcements: Announcements;
  readableChanges(options: ViewOptions, caller: Caller, all: PastChange[]): PastChange[];
}

/** Browser tabs of an account. @limit Server */
const MAX_SESSIONS = 16;
const MAX_WATCHES = 256;
/** The approximate size of a reference in memory, excluding its strings. */
const REF_BYTES = 32;

/** Creates the service. */
export function createViewService(options: ViewOptions): Service {
  const { authorizer, state, fleet } = options;
  const sessions = new Map<string, Session>();
  const follow = async (_: Uint8Array, call: CallContext, sink: MessageSink): Promise<void> => {
    const { identity } = authorizer.principalOf(call);
    const own = sessions.values().filter((each) =>
      authorizer.principalOf(each.call).identity === identity
    );
    if (own.toArray().length >= MAX_SESSIONS) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot open a session: "${identity}" has ${MAX_SESSIONS} tabs open, the limit; close some browser tabs of the web interface`,
      );
    }
    authorizer.endOnPermissionChange(call);
    const session = new Session(options, call, sink);
    sessions.set(session.id.toHex(), session);
    await session.run().finally(() => sessions.delete(session.id.toHex()));
  };
  // Two keys of one account may have different roles.
  const ownerOf = (caller: Caller): string => {
    const { userId, keyId } = authorizer.principalOf(caller);
    return `${userId} ${keyId}`;
  };
  const getSession = (id: Uint8Array, caller: Caller): Session => {
    const session = id.length === 16 ? sessions.get(id.toHex()) : undefined;
    if (session !== undefined && ownerOf(session.call) === ownerOf(caller)) return session;
    throw new CodedError(
      "notFound",
      "Cannot find the live-update session: open a new one with the Follow call",
    );
  };
  const { name, methods } = implementService(ViewService, {
    subscribe: ({ session, key, what }, call) => {
      getSession(session, call).subscribe(
        key,
        (subscription) => feedOf(options, what, subscription),
        weightOf(what),
      );
      return {};
    },
    unsubscribe: ({ session, key }, call) => {
      getSession(session, call).unsubscribe(key);
      return {};
    },
    search: (request, call) =>
      search(state, fleet, createFilteredView(authorizer, state, call), request),
    diagnose: (_request, call) => diagnoseFor(options, call),
  });
  const watch = createWatchHandler(options);
  const streams = rawService(name, {
    Follow: { serverSink: follow },
    Watch: { serverSink: watch },
  });
  return { name, methods: [...methods.filter(({ type }) => type === "unary"), ...streams.methods] };
}

async function diagnoseFor(options: ViewOptions, caller: Caller) {
  const { authorizer, state, doctor, clock } = options;
  const visible = createFilteredView(authorizer, state, caller);
  const { diagnose } = await import("./doctor/diagnose.ts");
  await options.runtime.resynced;
  return await diagnose({
    ...doctor,
    state: visible,
    kinds: state.kinds(),
    problems: (await readOpenProblems(options)).filter(({ source }) => visible.has(source)),
    findMachine: machineFinder(state, visible, clock.nowMs()),
    readsAll: (type) => authorizer.readableScope(caller, type) === "all",
    nowMs: clock.nowMs(),
  });
}

function createWatchHandler(options: ViewOptions) {
  const open = new Map<string, number>();
  return async (request: Uint8Array, call: CallContext, sink: MessageSink): Promise<void> => {
    const { key, what } = decodeRequest(SubscribeRequestSchema, request);
    // A command that has just written must not see the verdict of the time before.
    if (what.case === "progress") await options.policy.settle?.(ClusterStatus.type);
    const [{ identity }, weight] = [options.authorizer.principalOf(call), weightOf(what)];
    const taken = (): number => open.get(identity) ?? 0;
    if (taken() + weight > MAX_WATCHES) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot watch: "${identity}" has reached the limit of ${MAX_WATCHES} open calls; end some commands that wait`,
      );
    }
    const session = new Session(options, call, sink, true);
    session.subscribe(key, (subscription) => feedOf(options, what, subscription), weight);
    open.set(identity, taken() + weight);
    await session.run().finally(() => open.set(identity, taken() - weight));
  };
}

/**
 * The references of an explain query stay in memory, so each 64 KiB counts as one more
 * subscription.
 */
function weightOf(what: SubscribeRequest["what"]): number {
  if (what.case !== "explain") return 1;
  const bytes = what.value.refs.reduce(
    (sum, { namespace, type, id }) => sum + REF_BYTES + namespace.length + type.length + id.length,
    0,
  );
  return 1 + (bytes >> 16);
}

/** A server that has just started knows no waits yet, which is not the same as having none. */
function afterResync({ runtime }: ViewOptions, feed: Feed): Feed {
  return () => runtime.resynced.then(feed);
}

function feedOf(
  options: ViewOptions,
  what: SubscribeRequest["what"],
  subscription: Subscription,
): Feed {
  switch (what.case) {
    case "fleet":
      return fleetFeed(options.authorizer, options.fleet, what.value, subscription);
    case "resources":
      return resourceFeed(options, what.value, subscription);
    case "explain":
      return afterResync(options, explanationFeed(options, what.value, subscription));
    case "problems":
      return afterResync(options, problemsFeed(options, subscription));
    case "progress":
      return progressFeed(
        options,
        what.value,
        subscription,
        (changes) => options.readableChanges(options, subscription.caller, changes),
      );
    case "lastChange":
      return derivedFeed(options.state, subscription, (state) => {
        const all = listResources(state, ChangePage).flatMap(({ spec }) => spec.changes);
        const value = options.readableChanges(options, subscription.caller, all)
          .reduce((last, { number }) => number > last ? number : last, 0n);
        return { content: { case: "lastChange", value } };
      });
    case "bundles":
      options.authorizer.require(options.authorizer.principalOf(subscription.caller), "Reader");
      return options.announcements.feedOf("bundles", subscription);
    case "machineEvents": {
      const id = parseMachineId(what.value);
      if (id === undefined) {
        throw new CodedError("invalidArgument", "machine_events must be a UUID");
      }
      options.authorizer.allow(subscription.caller, "get", refOf(Machine, id));
      return options.announcements.feedOf(`events/${id}`, subscription);
    }
    case "clusterEvents":
      options.authorizer.allow(subscription.caller, "get", refOf(Cluster, what.value));
      return options.announcements.feedOf(`cluster-events/${what.value}`, subscription);
    case "machineLog":
      return logFeed(options, what.value, subscription);
    case "usage":
      return usageFeed(options, what.value, subscription);
    default:
      throw new CodedError(
        "invalidArgument",
        "Cannot subscribe: the request must set one of the fields fleet, resources, explain, problems, progress, last_change, bundles, machine_events, cluster_events, machine_log or usage",
      );
  }
}
