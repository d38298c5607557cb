// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Exchanges messages with `soul apply` over the standard streams of a process: `ssh`, or the agent
 * itself. Secrets are passed only on standard input.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { FromKeeperSchema, type FromSoul, FromSoulSchema } from "../../proto/gen/soul/keeper_pb.ts";
import { formatLine, readMessages } from "../destiny/modules/wire.ts";
import type { AgentExecutable } from "./executable.ts";
import { type AgentStart, ASKS_PASSWORD, formatStart, MARK } from "./remote_command.ts";

const MAX_BANNER_BYTES = 64 << 10;
const CHUNK_BYTES = 1 << 20;

/** The time for the agent to exit and remove its temporary folder. */
const EXIT_TIMEOUT_MS = 10_000;

/** A started process. */
export interface AgentProcess {
  readonly stdin: WritableStream<Uint8Array>;
  readonly stdout: ReadableStream<Uint8Array>;
  /** Never rejects. */
  readonly exit: Promise<{ readonly code: number; readonly stderr: string }>;
  kill(): void;
}

export interface AgentConnection {
  /** The first message has the facts. When the process exits, they end with an error. */
  readonly messages: AsyncGenerator<FromSoul>;
  send(message: MessageInitShape<typeof FromKeeperSchema>): void;
  /** Asks the agent to exit, and waits for that. The caller keeps reading `messages`. */
  close(): Promise<void>;
}

/** The words of error messages, which differ between the Keeper and the command line. */
export interface Wording {
  /** The name of the process, such as `ssh`. */
  readonly program: string;
  /** What to do about an unknown host key. */
  readonly hostKey?: string;
  /** What to do if sudo asks for a password. */
  readonly sudoPassword?: string;
}

export interface RemoteOptions extends AgentStart, Wording {
  /** Returns the executable for a host that has none; `system` is its `uname -sm` in lower case. */
  readonly executableFor: (system: string) => AgentExecutable;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

type Writer = WritableStreamDefaultWriter<Uint8Array>;

/** Ignores write errors: a broken pipe is detected when the output ends. */
function write(writer: Writer, data: Uint8Array | string): Promise<void> {
  return writer.write(typeof data === "string" ? new TextEncoder().encode(data) : data)
    .catch(() => {});
}

/** Connects to a process that is the agent itself, and waits for its first message. */
export function connectToAgent(process: AgentProcess, wording: Wording): Promise<AgentConnection> {
  return awaitAgent(process, process.stdin.getWriter(), process.stdout, wording);
}

/**
 * Connects to a process that runs the remote command, uploads the executable if the host needs it,
 * and waits for the agent's first message.
 *
 * @throws CodedError with the detail `exitCode` if the process exits first.
 */
export async function startRemoteAgent(
  process: AgentProcess,
  options: RemoteOptions,
): Promise<AgentConnection> {
  const [writer, kill] = [process.stdin.getWriter(), () => process.kill()];
  const limit = setTimeout(kill, options.timeoutMs);
  options.signal.addEventListener("abort", kill);
  try {
    const { user, password, agent } = formatStart(options);
    void write(writer, user);
    if (password && (await readAnswer(process, options)).answer === ASKS_PASSWORD) {
      void write(writer, password);
    }
    void write(writer, agent);
    const { answer, rest } = await readAnswer(process, options);
    if (answer !== "present") {
      const unpack = answer.endsWith(" zstd") ? "zstd" : "gzip";
      const bytes = await options.executableFor(answer.replace(/ zstd$/, "").toLowerCase())
        .compress(unpack);
      await write(writer, `${bytes.length} ${unpack}\n`);
      for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
        await write(writer, bytes.subarray(at, at + CHUNK_BYTES));
      }
    }
    return await awaitAgent(process, writer, prefixed(rest, process.stdout), options);
  } catch (error) {
    kill();
    throw error;
  } finally {
    clearTimeout(limit);
    options.signal.removeEventListener("abort", kill);
  }
}

async function awaitAgent(
  process: AgentProcess,
  writer: Writer,
  output: AsyncIterable<Uint8Array>,
  wording: Wording,
): Promise<AgentConnection> {
  const messages = readMessages(FromSoulSchema, output);
  const first = await messages.next();
  if (first.done) throw await endOf(process, wording);
  return {
    messages: (async function* () {
      yield* prefixed(first.value, messages);
      throw await endOf(process, wording);
    })(),
    send: (message) => void write(writer, formatLine(FromKeeperSchema, message)),
    async close() {
      const timer = setTimeout(() => process.kill(), EXIT_TIMEOUT_MS);
      await Promise.allSettled([writer.close(), process.exit]);
      clearTimeout(timer);
    },
  };
}

async function readAnswer(
  process: AgentProcess,
  wording: Wording,
): Promise<{ answer: string; rest: Uint8Array }> {
  let head = Buffer.alloc(0);
  for await (const chunk of process.stdout.values({ preventCancel: true })) {
    head = Buffer.concat([head, chunk]);
    const found = new RegExp(`^${MARK} ([ -~]*)\n`, "m").exec(head.toString("latin1"));
    if (found) {
      return { answer: found[1] ?? "", rest: head.subarray(found.index + found[0].length) };
    }
    if (head.length > MAX_BANNER_BYTES) {
      throw new CodedError(
        "unavailable",
        "The host's login scripts print more than 64 KiB at SSH login, before the agent starts; make them print less",
      );
    }
  }
  throw await endOf(process, wording);
}

async function* prefixed<T>(first: T, others: AsyncIterable<T>): AsyncGenerator<T> {
  yield first;
  yield* others;
}

async function endOf(process: AgentProcess, wording: Wording): Promise<CodedError> {
  const { code, stderr } = await process.exit;
  const said = stderr.trim().slice(-600).replace(/\p{Cc}+/gu, " ");
  const advice = said.includes("Host key verification failed")
    ? wording.hostKey
    : said.includes("sudo: a password is required")
    ? wording.sudoPassword
    : undefined;
  return new CodedError(
    "unavailable",
    `${wording.program} exited with code ${code}${said && `: ${said}`}${
      advice ? `${said.endsWith(".") ? "" : "."} ${advice}` : ""
    }`,
    { details: { exitCode: code } },
  );
}
