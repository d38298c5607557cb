// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the gRPC streams of the agents connected to this Keeper instance, one stream per agent.
 * Connects, heartbeats and disconnects are written only to Redis. PostgreSQL is written only when
 * an agent reports new data.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { newUlid } from "../../../lib/base/ulid.ts";
import type { FromKeeperSchema, FromSoul, Hello } from "../../../proto/gen/soul/keeper_pb.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import { MessageQueue } from "../../../lib/rpc/stream/message_queue.ts";
import { Notifier, repeat } from "../cluster/notifier.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { type Soulprint, soulprintOf, storeSoulprints } from "../hosts/soulprints.ts";
import { nameOf } from "../ledger/ledger.ts";
import type { Link } from "../ledger/sender.ts";
import {
  identify,
  type Identity,
  invalidCertificateError,
  listValidFingerprints,
  rotate,
} from "./seeds.ts";

type Reply = MessageInitShape<typeof FromKeeperSchema>;

interface Stream extends Link, Identity {
  readonly end: (error: CodedError) => void;
  /** The digest of the stored facts. Cleared after the stream's first report. */
  factsDigest: string | null;
  isRotating: boolean;
}

/**
 * After this many failures, the instance disconnects its agents so that they use a healthy
 * instance.
 */
const MAX_FAILED_RENEWALS = 3;

/** Passes on only errors that the agent can fix. Other errors are logged and replaced. */
export function forAgent({ log }: Fleet, error: unknown): CodedError {
  if (
    error instanceof CodedError &&
    ["permissionDenied", "alreadyExists", "invalidArgument", "cancelled"].includes(error.code)
  ) return error;
  log.warn("failed to serve an agent's gRPC request", { error });
  return new CodedError(
    "unavailable",
    "The Keeper cannot use one of its backends (PostgreSQL, Redis or Vault): see the Keeper's log, and try again",
  );
}

function alreadyConnectedError(sid: string): CodedError {
  return new CodedError(
    "alreadyExists",
    `Host "${sid}" is already connected: if this persists, two agents share its certificate`,
  );
}

export class Streams {
  readonly #fleet: Fleet;
  readonly #streams = new Map<string, Stream>();
  readonly #prints = new Map<string, Soulprint>();
  readonly #printsBell = new Notifier();
  #failures = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  serve(messages: AsyncIterable<FromSoul>, context: CallContext): AsyncIterable<Reply> {
    const replies = new MessageQueue<Reply>({});
    this.#converse(messages, context, replies).then(
      () => replies.end(),
      (error) => context.ended ? replies.end() : replies.fail(forAgent(this.#fleet, error)),
    );
    return replies;
  }

  /** Keeps leases and facts up to date until the instance stops. */
  async maintain(): Promise<void> {
    const [fleet, bell] = [this.#fleet, new Notifier()];
    const everyMs = fleet.config.timings.lease / 3;
    const unsubscribe = fleet.signals.on(
      CHANNELS.revoked,
      (sid) => this.#streams.has(sid) && bell.ring(),
    );
    await Promise.all([
      repeat(
        fleet,
        { failure: "failed to renew the instance and agent leases", everyMs, bell },
        () => this.#renew(),
      ),
      repeat(
        fleet,
        { failure: "failed to store host facts", everyMs, bell: this.#printsBell },
        async () => {
          const prints = [...this.#prints.values()];
          await storeSoulprints(fleet.sql, prints);
          for (const print of prints) {
            if (this.#prints.get(print.sid) === print) this.#prints.delete(print.sid);
          }
        },
      ),
    ]);
    unsubscribe();
  }

  async #renew(): Promise<void> {
    const { presence, sql } = this.#fleet;
    try {
      await presence.stay();
      const streams = [...this.#streams.values()];
      const lost = new Set(
        await presence.hold(
          streams.map((each) => [each.sid, Math.round(Date.now() - each.silentMs())]),
        ),
      );
      const good = await listValidFingerprints(sql, streams.map(({ fingerprint }) => fingerprint));
      for (const { sid, fingerprint, end } of streams) {
        if (!good.has(fingerprint)) end(invalidCertificateError(sid));
        else if (lost.has(sid)) end(alreadyConnectedError(sid));
      }
      this.#failures = 0;
    } catch (error) {
      if (++this.#failures >= MAX_FAILED_RENEWALS) {
        for (const { end } of this.#streams.values()) {
          end(
            new CodedError(
              "unavailable",
              "The Keeper has lost its connection to PostgreSQL or Redis",
            ),
          );
        }
      }
      throw error;
    }
  }

  async #converse(
    messages: AsyncIterable<FromSoul>,
    context: CallContext,
    replies: MessageQueue<Reply>,
  ): Promise<void> {
    const { presence, exchange, counters, config, signal, log, sql } = this.#fleet;
    const identity = await identify(this.#fleet, context.peerCertificate);
    const { sid } = identity;
    let stream: Stream | undefined;
    try {
      for await (const message of messages) {
        if (context.ended) return;
        counters.messages.inc({ direction: "received" });
        if (stream !== undefined) this.#take(stream, message);
        else if (message.payload.case === "hello") {
          stream = this.#open(identity, message.payload.value, context, replies);
          const version = /^[\w.+~-]{1,64}$/.exec(message.payload.value.soulVersion)?.[0] ?? null;
          if (version !== identity.version) {
            await sql`update souls set agent_version = ${version} where sid = ${sid}`;
          }
          if ((await presence.hold([[sid, Date.now()]])).length > 0) {
            throw alreadyConnectedError(sid);
          }
          stream.send({
            payload: {
              case: "helloReply",
              value: { sessionId: newUlid(), kid: config.kid, serverTime: timestampNow() },
            },
          });
          log.debug("agent connected", { host: sid, address: context.remoteAddress });
        } else {throw new CodedError(
            "invalidArgument",
            "An agent's gRPC stream must begin with a Hello message",
          );}
        while (exchange.sender.isFull && !signal.aborted) await systemClock.sleep(100, signal);
      }
    } finally {
      if (stream !== undefined) exchange.sender.detach(stream);
      if (stream !== undefined && this.#streams.get(sid) === stream) {
        this.#streams.delete(sid);
        counters.streams.set(this.#streams.size);
        // Best effort: a host's lease expires anyway, and is void once the instance's lease ends.
        if (!signal.aborted) presence.release(sid).catch(() => {});
      }
    }
  }

  #open(
    identity: Awaited<ReturnType<typeof identify>>,
    hello: Hello,
    context: CallContext,
    replies: MessageQueue<Reply>,
  ): Stream {
    const [{ sid }, { counters }] = [identity, this.#fleet];
    if (hello.sidEcho !== sid) {
      throw new CodedError(
        "permissionDenied",
        `The certificate was issued for "${sid}", but the agent reports a different host ID: register and onboard a renamed host as a new host`,
      );
    }
    // An agent that sends no process ID counts as restarted with each stream.
    const process = /^[\w-]{1,64}$/.test(hello.process) ? hello.process : newUlid();
    const before = this.#streams.get(sid);
    if (before?.fingerprint === identity.fingerprint && before.process !== process) {
      throw alreadyConnectedError(sid);
    }
    before?.end(alreadyConnectedError(sid));
    const stream: Stream = {
      ...identity,
      process,
      route: sid,
      known: new Set(),
      isRotating: false,
      silentMs: () => performance.now() - (context.lastReadMs ?? 0),
      end: (error) => context.fail(error),
      send: (message) => {
        counters.messages.inc({ direction: "sent" });
        if (message.payload?.case === "applyRequest") {
          counters.dispatches.inc({ result: context.ended ? "lost" : "sent" });
        }
        replies.push(message);
      },
    };
    counters.streams.set(this.#streams.set(sid, stream).size);
    return stream;
  }

  #take(stream: Stream, message: FromSoul): void {
    const [{ exchange, log }, { sid }, { payload }] = [this.#fleet, stream, message];
    if (payload.case === "wardRoster") {
      for (const { applyId: run, passage } of payload.value.active) {
        if (/^\w{26}$/.test(run)) stream.known.add(nameOf({ run, sid, passage }));
      }
      exchange.attach(stream);
    } else if (payload.case === "soulprintReport") {
      const print = soulprintOf(sid, payload.value);
      if (print === undefined) {
        return log.warn("host facts from an agent are empty or larger than 256 KiB", { host: sid });
      }
      if (print.facts_digest !== stream.factsDigest) {
        this.#prints.set(sid, print);
        this.#printsBell.ring();
      }
      stream.factsDigest = null;
    } else if (payload.case === "seedRotationRequest" && !stream.isRotating) {
      stream.isRotating = true;
      rotate(this.#fleet, stream, payload.value.csrPem).then(
        (value) => stream.send({ payload: { case: "seedRotationReply", value } }),
        (error) => {
          stream.isRotating = false;
          log.warn("failed to rotate the agent certificate", { host: sid, error });
        },
      );
    } else exchange.receive(stream, message);
  }
}
