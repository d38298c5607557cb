// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soul run`, the long-running agent. It keeps one task session for the life of the
 * process and one stream to a Keeper at a time, and reconnects when the stream breaks.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { backoffMs } from "../../../lib/base/retry.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import { formatHostPort } from "../../../lib/lang/host_port.ts";
import type { FromKeeper, SoulprintFacts } from "../../../proto/gen/soul/keeper_pb.ts";
import { MessageQueue } from "../../../lib/rpc/stream/message_queue.ts";
import { MAX_TIMER_MS } from "../host/deadline.ts";
import { runSession } from "../session.ts";
import { type AgentMessage, RequestTracker } from "../request_tracker.ts";
import type { Endpoint, SoulConfig } from "./config.ts";
import { dialKeeper, sortByPriority } from "./dial.ts";
import { findSeed, type Seed, writeSeed } from "./seed.ts";

export interface AgentOptions {
  readonly config: SoulConfig;
  readonly sid: string;
  readonly log: Logger;
  readonly collectFacts: () => Promise<SoulprintFacts>;
  /** Cancels the running task and stops the agent. */
  readonly signal: AbortSignal;
  /** The clock for certificate expiry and rotation. */
  readonly nowMs?: () => number;
}

/** The state of one stream to a Keeper. */
interface KeeperStream {
  readonly endpoint: Endpoint;
  readonly seed: Seed;
  readonly outbox: MessageQueue<AgentMessage>;
  readonly end: AbortController;
  /** The new key. All rotation attempts on this stream reuse it, so a late reply still matches. */
  rotation?: { key: string; csrPem: Uint8Array };
}

const RETRYABLE_CODES = ["unavailable", "deadlineExceeded", "internal", "unknown", "aborted"];
const LEASE_PAUSE_MS = 3000;
const SHUTDOWN_FLUSH_MS = 2000;

/** Runs the agent until its signal aborts. Throws only if the agent cannot start. */
export function runAgent(options: AgentOptions): Promise<void> {
  return new Agent(options).run();
}

class Agent {
  readonly #options: AgentOptions;
  readonly #ward = new RequestTracker();
  readonly #work = new MessageQueue<FromKeeper>({});
  readonly #gone = new AbortController();
  readonly #nowMs: () => number;
  /** The last error of each endpoint, so that a repeated error is logged only once. */
  readonly #faults = new Map<Endpoint, string>();
  #rotatedMs = -Infinity;

  constructor(options: AgentOptions) {
    [this.#options, this.#nowMs] = [options, options.nowMs ?? Date.now];
  }

  async run(): Promise<void> {
    const { config, signal, collectFacts } = this.#options;
    this.#getSeed();
    const facts = await collectFacts();
    const dialling = this.#keepDialling();
    try {
      await runSession({
        facts,
        signal,
        isDaemon: true,
        pluginFolder: config.paths.modules,
        messages: this.#work,
        send: (message) => this.#ward.tell(message),
      });
      for (let ms = 0; ms < SHUTDOWN_FLUSH_MS && !this.#ward.isIdle; ms += 20) {
        await systemClock.sleep(20);
      }
    } finally {
      this.#gone.abort();
      await dialling;
    }
  }

  /** Reads the certificate. Called for each stream, so `soul init --force` needs no restart. */
  #getSeed(): Seed {
    const { sid, config: { paths } } = this.#options;
    const seed = findSeed(paths.seed);
    const refuse = (message: string) => new CodedError("failedPrecondition", message);
    if (seed === undefined) {
      throw refuse(
        `This host is not onboarded, "${paths.seed}" has no agent certificate: run "soul init"`,
      );
    }
    const { subjectAltName, validTo } = new X509Certificate(seed.cert);
    if (subjectAltName !== `DNS:${sid}`) {
      throw refuse(
        `The agent certificate is for ${subjectAltName}, this host is "${sid}": register the new name and run "soul init --force"`,
      );
    }
    if (Date.parse(validTo) < this.#nowMs()) {
      throw refuse(
        `The agent certificate expired on ${validTo}: have a token issued and run "soul init --force"`,
      );
    }
    return seed;
  }

  async #keepDialling(): Promise<void> {
    const { initial, max, jitter } = this.#options.config.keeper.retry.backoff;
    for (let round = 1; !this.#gone.signal.aborted; round++) {
      const codes = await this.#tryAll();
      if (codes.length === 0) round = 1;
      const maximumMs = Math.min(
        max,
        codes.includes("alreadyExists") ? LEASE_PAUSE_MS : MAX_TIMER_MS,
      );
      await systemClock.sleep(
        backoffMs(round, { initialMs: initial, maximumMs, random: jitter ? Math.random : () => 0 }),
        this.#gone.signal,
      );
    }
  }

  /** Tries each endpoint. Returns the error codes, or an empty list once a stream was accepted. */
  async #tryAll(): Promise<string[]> {
    const [{ log, config: { keeper } }, codes] = [this.#options, [] as string[]];
    for (const endpoint of sortByPriority(keeper.endpoints)) {
      const address = formatHostPort({ host: endpoint.host, port: endpoint.event_stream_port });
      for (let tries = keeper.retry.max_attempts; tries > 0; tries--) {
        try {
          await this.#converse(endpoint, address);
          return [];
        } catch (error) {
          if (this.#gone.signal.aborted) return [];
          const [code, text] = [codeOf(error) ?? "unknown", formatError(error)];
          if (this.#faults.get(endpoint) !== text) {
            log.warn("cannot reach the keeper", { address, error });
          }
          this.#faults.set(endpoint, text);
          codes.push(code);
          if (!RETRYABLE_CODES.includes(code)) break;
        }
      }
    }
    return codes;
  }

  /** Runs one stream until it ends. Throws if the Keeper did not accept the stream. */
  async #converse(endpoint: Endpoint, address: string): Promise<void> {
    const { config, sid, log } = this.#options;
    const own = this.#getSeed();
    // Trust both sources: Vault's chain may have only an intermediate CA, and the CA file may be
    // missing.
    const seed = {
      ...own,
      ca: `${own.ca}\n${await Promise.try(readKeyFile, config.keeper.tls.ca).catch(() => "")}`,
    };
    const talk: KeeperStream = {
      endpoint,
      seed,
      outbox: new MessageQueue({}),
      end: new AbortController(),
    };
    const signal = AbortSignal.any([talk.end.signal, this.#gone.signal]);
    const client = dialKeeper(config, endpoint.host, endpoint.event_stream_port, seed);
    const timer = setTimeout(() => talk.end.abort(), config.keeper.retry.handshake_timeout);
    let periodicTasks: Promise<unknown> | undefined;
    talk.outbox.push({
      payload: {
        case: "hello",
        value: { sidEcho: sid, soulVersion: VERSION, process: this.#ward.process },
      },
    });
    this.#ward.attach((message) => talk.outbox.push(message));
    try {
      for await (const message of client.eventStream(talk.outbox, { signal })) {
        const { payload } = message;
        if (payload.case === "helloReply") {
          clearTimeout(timer);
          this.#faults.clear();
          log.info("connected", { address, id: payload.value.kid });
          periodicTasks ??= this.#runPeriodicTasks(talk);
        } else if (payload.case === "seedRotationReply" && talk.rotation) {
          this.#rotatedMs = this.#nowMs();
          await writeSeed(config.paths.seed, talk.rotation.key, payload.value);
          return log.info("certificate rotated");
        } else if (this.#ward.admit(message)) {
          if (payload.case === "applyRequest") {
            log.info("applying", { run: payload.value.applyId, count: payload.value.tasks.length });
          }
          this.#work.push(message);
        }
      }
      throw new CodedError(
        "unavailable",
        "The Keeper ended the stream to this agent (the gRPC connection that delivers tasks)",
      );
    } catch (error) {
      if (periodicTasks === undefined) {
        throw signal.aborted
          ? new CodedError(
            "deadlineExceeded",
            "No answer from the Keeper within keeper.retry.handshake_timeout",
          )
          : error;
      }
      if (!signal.aborted) log.warn("stream lost", { address, error });
    } finally {
      clearTimeout(timer);
      talk.end.abort();
      talk.outbox.end();
      client.close();
      await periodicTasks;
    }
  }

  #runPeriodicTasks(talk: KeeperStream): Promise<unknown> {
    const { sid, log, collectFacts, config: { soulprint, keeper: { failback, retry } } } =
      this.#options;
    const { signal } = talk.end;
    const every = async (
      firstMs: number,
      ms: number,
      failure: string,
      work: () => Promise<void>,
    ) => {
      for (let pauseMs = firstMs;; pauseMs = ms) {
        await systemClock.sleep(Math.min(pauseMs, MAX_TIMER_MS), signal);
        if (signal.aborted) return;
        await work().catch((error) => log.warn(failure, { error }));
      }
    };
    const { validFrom, validTo } = new X509Certificate(talk.seed.cert);
    const endMs = Date.parse(validTo);
    // CAs backdate certificates, which would make a short-lived one due for rotation immediately.
    const dueMs = endMs -
      (endMs - Math.max(Date.parse(validFrom), this.#rotatedMs)) / 2;
    const failbackMs = failback.interval +
      (2 * Math.random() - 1) * Math.min(failback.spray, failback.interval / 2);
    return Promise.all([
      every(0, soulprint.refresh_interval, "failed to collect host facts", async () => {
        talk.outbox.push({
          payload: {
            case: "soulprintReport",
            value: { collectedAt: timestampNow(), typedFacts: await collectFacts() },
          },
        });
      }),
      // Poll, because a single long timer would be wrong after a suspend or a clock correction.
      every(0, retry.backoff.max, "failed to rotate the agent certificate", async () => {
        if (this.#nowMs() < dueMs) return;
        const { csrPem } = talk.rotation ??= await (await import("./signing_request.ts"))
          .makeSigningRequest(sid);
        talk.outbox.push({ payload: { case: "seedRotationRequest", value: { csrPem } } });
      }),
      failback.enabled &&
      every(
        failbackMs,
        failbackMs,
        "failed to probe the preferred keeper",
        () => this.#failBack(talk),
      ),
    ]);
  }

  async #failBack({ endpoint, seed, end }: KeeperStream): Promise<void> {
    const { config } = this.#options;
    const options = { signal: end.signal, timeoutMs: config.keeper.retry.handshake_timeout };
    for (const { host, event_stream_port, priority } of config.keeper.endpoints) {
      if (priority >= endpoint.priority) continue;
      const client = dialKeeper(config, host, event_stream_port, seed);
      if (await client.ping({}, options).catch(() => false).finally(client.close)) {
        return end.abort();
      }
    }
  }
}
