// SPDX-License-Identifier: AGPL-3.0-or-later

/** The subcommands of `batuta ctl notification` that change or test something. @module */

import { sh } from "../../../lib/base/shell.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { NotificationService } from "../../../proto/gen/batuta/notification_pb.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../../resources/notifications/notifications.ts";
import { type Client, createClient } from "../../../lib/rpc/client.ts";
import { readCredentialFile } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveMachine } from "../machine/name.ts";
import { timeOf } from "../output/rows.ts";
import { deleteChange, warnOfOwners } from "../plan/change_set.ts";
import { readSeconds, readWait } from "../usage.ts";

interface AddOptions extends ConnectOptions {
  readonly type: string;
  readonly url?: string;
  readonly urlFile?: string;
  readonly secretFile?: string;
  readonly targetCa?: string;
  readonly selector?: string;
  readonly severity: string;
  readonly events?: string[];
  readonly delay: string;
  readonly chat?: string;
  readonly from?: string;
  readonly to?: string[];
  readonly username?: string;
  readonly plaintext?: boolean;
  readonly replace?: boolean;
}

interface SilenceOptions extends ConnectOptions {
  readonly for?: string;
  readonly cluster?: string;
  readonly machine?: string;
  readonly events?: string[];
  readonly comment?: string;
  readonly end?: string;
}

/** Longer than the server waits for a target. */
const TEST_TIMEOUT_MS = 30_000;

/** Connects, warns of the owner of the `changed` resource, and runs `work` with a client. */
export function withNotifications<T>(
  options: ConnectOptions,
  work: (client: Client<typeof NotificationService>, state: State) => Promise<T>,
  changed?: Ref,
): Promise<T> {
  return withState(options, async (state, channel) => {
    if (changed) await warnOfOwners(channel, [deleteChange(changed)]);
    return await work(createClient(NotificationService, channel), state);
  });
}

function wholeSeconds(seconds: number): number {
  return Math.min(Math.round(seconds), 2 ** 31);
}

/** Adds or replaces a target. */
export async function runAdd(name: string, options: AddOptions): Promise<void> {
  const { type, selector = "", severity, events = [], chat = "", from = "", to = [] } = options;
  const { username = "", plaintext = false, replace = false } = options;
  const delaySeconds = wholeSeconds(readWait("--delay", options.delay) / 1000);
  const ca = readCredentialFile("--target-ca", options.targetCa);
  const routing = { selector, severity, events, delaySeconds };
  const settings = { type, ...routing, ca, chat, from, to, username, plaintext };
  const credentials = {
    url: options.url ?? readCredentialFile("--url-file", options.urlFile),
    secret: readCredentialFile("--secret-file", options.secretFile),
  };
  const { secret } = await withNotifications(
    options,
    (client) => client.add({ name, settings, credentials, replace }),
    replace ? refOf(NotificationTarget, name) : undefined,
  );
  const command = sh`batuta ctl notification test ${name}`;
  console.log(`notification target "${name}" is saved; check it with "${command}"`);
  if (secret !== "") console.log(`Signing secret (shown only once): ${secret}`);
}

/** Sends a test message. */
export async function runTest(name: string, options: ConnectOptions): Promise<void> {
  await withNotifications(
    options,
    (client) => client.test({ name }, { timeoutMs: TEST_TIMEOUT_MS }),
  );
  console.log(`notification target "${name}" accepted a test message`);
}

/** Adds or ends a silence. */
export async function runSilence(name: string | undefined, options: SilenceOptions): Promise<void> {
  const { end, cluster = "", events = [], comment = "" } = options;
  if (end !== undefined) {
    await withNotifications(
      options,
      (client) => client.endSilence({ id: end }),
      refOf(NotificationSilence, end.trim().toLowerCase()),
    );
    return console.log(`silence ${end} has ended`);
  }
  if (options.for === undefined) {
    throw usageError("Give --for with a duration such as 2h, or --end");
  }
  const seconds = wholeSeconds(readSeconds("--for", options.for, "30m or 48h"));
  // An empty variable in a script must not silence everything.
  const values = { "the target": name, "--cluster": options.cluster, "--machine": options.machine };
  for (
    const [option, value] of Object.entries({ ...values, "--events": options.events?.join("") })
  ) {
    if (value?.replace(/[\s,;]/g, "") === "") throw usageError(`${option} must not be empty`);
  }
  const { id, endsMs } = await withNotifications(options, async (client, state) => {
    const machine = options.machine === undefined
      ? ""
      : await resolveMachine(state, options.machine);
    const silence = { target: name ?? "", cluster, machine, events, comment };
    return await client.silence({ silence, seconds });
  });
  const command = sh`batuta ctl notification silence --end ${id}`;
  console.log(`silence ${id} lasts until ${timeOf(endsMs)}; end it earlier with "${command}"`);
}

/** Removes a target. */
export async function runRemove(name: string, options: ConnectOptions): Promise<void> {
  await withNotifications(
    options,
    (client) => client.remove({ name }),
    refOf(NotificationTarget, name),
  );
  console.log(`notification target "${name}" is removed`);
}
