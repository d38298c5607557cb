// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Manages the single update stream of a browser tab and the subscriptions that share it.
 *
 * After a reconnect, every subscription starts again from scratch. The old data stays visible until
 * the new data is complete, so the page does not flicker and no resume position is needed.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { type Clock, systemClock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { backoffMs } from "../../../lib/base/retry.ts";
import {
  type SubscribeRequestSchema,
  type Update,
  ViewService,
} from "../../../proto/gen/batuta/view_pb.ts";
import { errorCodeOfStatus } from "../../../lib/rpc/grpc/status.ts";
import type { Api } from "./api.ts";
import { failed, LOADING, type Remote } from "./remote.ts";
import { type Cell, createCell, type Store } from "./store.ts";

/** Builds a value from the updates of one subscription. */
export interface Accumulator<T> {
  take(content: Update["content"]): void;
  value(): T;
}

/** Data that a component can subscribe to. */
export interface Topic<T> {
  /** Topics with the same name share a subscription. */
  readonly name: string;
  readonly what: NonNullable<MessageInitShape<typeof SubscribeRequestSchema>["what"]>;
  begin(): Accumulator<T>;
  /** How long the subscription stays open after its last user leaves. */
  readonly lingerMs?: number;
  readonly isKeptWhileSuspended?: boolean;
}

interface LinkState {
  readonly status: "connecting" | "online" | "offline";
  /** The number of reconnects. */
  readonly returns: number;
  /** When the connection was lost. */
  readonly sinceMs?: number;
  readonly error?: unknown;
}

interface Entry {
  readonly topic: Topic<unknown>;
  readonly cell: Cell<Remote<unknown>>;
  users: number;
  linger?: AbortController;
  open?: Subscription | undefined;
}

interface Subscription {
  readonly key: number;
  readonly round: Accumulator<unknown>;
  readonly asked: Promise<unknown>;
  /** Partial results are shown only if there is no older value to show. */
  readonly showsParts: boolean;
  isSynced: boolean;
  isDue: boolean;
}

const BACKOFF = { initialMs: 500, maximumMs: 15_000 };
/** Twice the server's longest interval between messages. */
const SILENCE_MS = 30_000;
/** Batches that arrive within this time are rendered together. */
const GATHER_MS = 10;
const GATHER_PARTS_MS = 150;

/** The live state of one server. */
export class Live {
  readonly link: Cell<LinkState> = createCell<LinkState>({ status: "connecting", returns: 0 });
  readonly #view;
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();
  #session: Uint8Array | undefined;
  #running = Promise.resolve();
  #streams = 0;
  #lastKey = 0;
  #isDozing = false;
  #pause = new AbortController();

  constructor(api: Api, clock = systemClock) {
    this.#view = api.client(ViewService);
    this.#clock = clock;
  }

  /** Keeps the stream open, reconnecting as needed, until the signal aborts. */
  run(signal: AbortSignal): Promise<void> {
    // Wait for the previous run to end, so that it cannot clear the new run's session.
    return this.#running = this.#running.then(() => this.#keepOpen(signal));
  }

  async #keepOpen(signal: AbortSignal): Promise<void> {
    for (let attempt = 1; !signal.aborted; attempt++) {
      const error = await this.#follow(signal, () => attempt = 1).catch((error) => error);
      this.#session = undefined;
      for (const entry of this.#entries.values()) entry.open = undefined;
      const { returns, sinceMs = this.#clock.nowMs() } = this.link.get();
      // The server ends the stream when the caller's roles change.
      const isMeant = signal.aborted || codeOf(error) === "aborted";
      this.link.set(
        isMeant
          ? { status: "connecting", returns }
          : { status: "offline", returns, sinceMs, error },
      );
      this.#pause = new AbortController();
      await this.#clock.sleep(
        backoffMs(attempt, BACKOFF),
        AbortSignal.any([signal, this.#pause.signal]),
      );
    }
  }

  /** Skips the remaining backoff and reconnects now. */
  tryNow(): void {
    this.#pause.abort();
  }

  /** Suspends the subscriptions that a hidden tab does not need, or resumes them. */
  setSuspended(isDozing: boolean): void {
    this.#isDozing = isDozing;
    for (const entry of this.#entries.values()) {
      if (isDozing && !entry.topic.isKeptWhileSuspended) this.#close(entry);
      else this.#open(entry);
    }
  }

  /** Returns a store that subscribes to the topic while it has listeners. */
  watch<T>(topic: Topic<T>): Store<Remote<T>> {
    return {
      get: () => (this.#entries.get(topic.name)?.cell.get() ?? LOADING) as Remote<T>,
      subscribe: (listener) => {
        const entry: Entry = this.#entries.get(topic.name) ??
          { topic, cell: createCell<Remote<unknown>>(LOADING), users: 0 };
        this.#entries.set(topic.name, entry);
        entry.users++;
        entry.linger?.abort();
        this.#open(entry);
        const stop = entry.cell.subscribe(listener);
        return () => {
          stop();
          if (--entry.users === 0) void this.#forget(entry);
        };
      },
    };
  }

  async #forget(entry: Entry): Promise<void> {
    const { signal } = entry.linger = new AbortController();
    await this.#clock.sleep(entry.topic.lingerMs ?? 200, signal);
    if (signal.aborted) return;
    this.#close(entry);
    this.#entries.delete(entry.topic.name);
  }

  async #follow(stop: AbortSignal, onOpen: () => void): Promise<void> {
    const end = new AbortController();
    let heardMs = this.#clock.nowMs();
    const leftMs = (): number => heardMs + SILENCE_MS - this.#clock.nowMs();
    void (async () => {
      while (!end.signal.aborted && leftMs() > 0) await this.#clock.sleep(leftMs(), end.signal);
      end.abort();
    })();
    try {
      for await (
        const update of this.#view.follow({}, { signal: AbortSignal.any([stop, end.signal]) })
      ) {
        heardMs = this.#clock.nowMs();
        if (this.#session !== undefined) {
          this.#take(update);
          continue;
        }
        this.#session = update.session;
        onOpen();
        const { status, returns } = this.link.get();
        const isReturn = this.#streams++ > 0 || status === "offline";
        this.link.set({ status: "online", returns: returns + Number(isReturn) });
        for (const entry of this.#entries.values()) this.#open(entry);
      }
    } catch (error) {
      if (!end.signal.aborted) throw error;
      throw new CodedError(
        "deadlineExceeded",
        "No data for 30 s: a proxy may be buffering the stream",
      );
    } finally {
      end.abort();
    }
  }

  #open(entry: Entry): void {
    const [session, { topic, cell }] = [this.#session, entry];
    if (!session || entry.open || this.#isDozing && !topic.isKeptWhileSuspended) return;
    const key = ++this.#lastKey;
    const asked = this.#view.subscribe({ session, key, what: topic.what }).catch((error) => {
      if (entry.open?.key === key) this.#fail(entry, error);
    });
    const showsParts = cell.get().value === undefined;
    entry.open = { key, asked, showsParts, round: topic.begin(), isSynced: false, isDue: false };
  }

  #close(entry: Entry): void {
    const [session, { open }] = [this.#session, entry];
    entry.open = undefined;
    // Unsubscribe only after Subscribe has finished. On failure, it ends with the stream.
    if (session) {
      open?.asked.then(() => this.#view.unsubscribe({ session, key: open.key })).catch(() => {});
    }
  }

  #fail(entry: Entry, error: unknown): void {
    entry.open = undefined;
    entry.cell.set(failed(entry.cell.get().value, error, () => this.#open(entry)));
  }

  #take({ key, content }: Update): void {
    const entry = [...this.#entries.values()].find(({ open }) => open?.key === key);
    const open = entry?.open;
    if (entry === undefined || open === undefined) return;
    if (content.case === "failure") {
      const { code, message } = content.value;
      return this.#fail(entry, new CodedError(errorCodeOfStatus(code), message));
    }
    const show = (): void => {
      if (!open.isDue || entry.open !== open) return;
      open.isDue = false;
      entry.cell.set({
        ...LOADING,
        value: open.round.value(),
        status: open.isSynced ? "ready" : "loading",
      });
    };
    if (content.case === "synced") {
      open.isSynced = open.isDue = true;
      return show();
    }
    open.round.take(content);
    if (open.isDue || !open.isSynced && !open.showsParts) return;
    open.isDue = true;
    void this.#clock.sleep(open.isSynced ? GATHER_MS : GATHER_PARTS_MS).then(show);
  }
}
