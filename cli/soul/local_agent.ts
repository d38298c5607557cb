// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The agent as a child process. Tasks reach it by a pipe; its arguments and its environment hold
 * nothing of a run.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import type { JsonObject, MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../base/errors.ts";
import {
  type ApplyRequestSchema,
  FromKeeperSchema,
  type FromSoul,
  FromSoulSchema,
  type TaskEvent,
} from "../../proto/gen/soul/keeper_pb.ts";
import { PERMISSIONS } from "../../scripts/npm/flags.js";
import { factsToJson, formatLine, readMessages } from "../../soulstack/destiny/modules/wire.ts";

/** What finds programs, proxies and authorities, and lets the runtime find its libraries. */
const INHERITED =
  /^(?:PATH|HOME|TMPDIR|SSH_AUTH_SOCK|XDG_CACHE_HOME|SSL_CERT_(?:FILE|DIR)|DENO_(?:DIR|CERT|TLS_CA_STORE)|NPM_CONFIG_REGISTRY|(?:https?|no|all)_proxy)$/i;

/** What stands before the subcommand: nothing in the one executable. */
function ownArguments(): string[] {
  if (Deno.build.standalone || !import.meta.url.endsWith("/local_agent.ts")) return [];
  const root = fileURLToPath(new URL("../../", import.meta.url));
  return ["run", "--quiet", `--config=${root}deno.json`, ...PERMISSIONS, `${root}main.ts`];
}

/** A running `soul apply`. */
export class LocalAgent implements AsyncDisposable {
  readonly #child = new Deno.Command(Deno.execPath(), {
    args: [...ownArguments(), "soul", "apply"],
    clearEnv: true,
    env: {
      ...Object.fromEntries(
        Object.entries(Deno.env.toObject()).filter(([name]) => INHERITED.test(name)),
      ),
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
    },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  readonly #writer = this.#child.stdin.getWriter();
  readonly #messages = readMessages(FromSoulSchema, this.#child.stdout);
  readonly #complaints = new Response(this.#child.stderr).text();

  /** Its first message. */
  async readFacts(): Promise<JsonObject> {
    const payload = await this.#receive();
    if (payload?.case === "soulprintReport" && payload.value.typedFacts) {
      return factsToJson(payload.value.typedFacts);
    }
    throw new CodedError("unavailable", `Cannot read the facts of this host: ${await this.#end()}`);
  }

  /** Has a request applied. Gives the reason if the agent went away before its end. */
  async apply(
    value: MessageInitShape<typeof ApplyRequestSchema>,
    onEvent: (event: TaskEvent) => void,
  ): Promise<string | undefined> {
    await this.#send({ payload: { case: "applyRequest", value } });
    for (
      let payload = await this.#receive();
      payload !== undefined;
      payload = await this.#receive()
    ) {
      if (payload.case === "runResult") return undefined;
      if (payload.case === "taskEvent") onEvent(payload.value);
    }
    return await this.#end();
  }

  /** Ends the task at work, and with it the request. */
  cancel(applyId: string): Promise<void> {
    return this.#send({
      payload: { case: "cancelApply", value: { applyId, reason: "interrupted" } },
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#end();
  }

  /** A pipe that broke shows as the end of the messages. */
  #send(message: MessageInitShape<typeof FromKeeperSchema>): Promise<void> {
    return this.#writer.write(new TextEncoder().encode(formatLine(FromKeeperSchema, message)))
      .catch(() => {});
  }

  async #receive(): Promise<FromSoul["payload"] | undefined> {
    const { done, value } = await this.#messages.next();
    return done ? undefined : value.payload;
  }

  async #end(): Promise<string> {
    await this.#writer.close().catch(() => {});
    await Array.fromAsync(this.#messages);
    const [{ code, signal }, said] = await Promise.all([this.#child.status, this.#complaints]);
    return `the agent ended with ${signal ?? `code ${code}`}${said && `: ${said.trim()}`}`;
  }
}
