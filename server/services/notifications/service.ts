// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service for notifications, which writes their resources. Only Admins may call it. @module */

import { create, equals } from "@bufbuild/protobuf";
import { randomBytes } from "node:crypto";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { createKeyedLock } from "../../../lib/base/keyed_lock.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Scan } from "../../../controllers/fleet/alerts/scan.ts";
import { configOf, generatedPrefixOf } from "../../changes/inline_notification_target.ts";
import { Outbox } from "../../../controllers/fleet/notifications/outbox.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import {
  type AddNotificationTargetRequest,
  ListNotificationsReplySchema,
  NotificationService,
  NotificationSettingsSchema,
  type NotificationSilenceSpec,
  NotificationSilenceSpecSchema,
  type SilenceRequest,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { credentialId, valueForCa } from "../../../resources/config/credentials.ts";
import {
  NotificationSilence,
  NotificationTarget,
  NotificationTargetStatus,
} from "../../../resources/notifications/notifications.ts";
import {
  quoted,
  settingsOf,
  silenceOf,
  targetOf,
  urlOf,
} from "../../../resources/notifications/settings.ts";
import {
  type CallContext,
  implementStrictService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import { untilFound } from "../../api/following.ts";
import { putCredential, removeGeneratedCredentials } from "../../changes/credentials.ts";
import { getNamed, removeNamed } from "../../changes/named.ts";
import { writeAsClient } from "../../changes/writer.ts";
import { listNotifications } from "./list.ts";

export interface NotificationServiceOptions {
  readonly scan: Scan;
  readonly state: StateCore;
  readonly policy: AccessPolicy;
  readonly clock: Clock;
}

type Request = NotificationServiceOptions & { readonly caller: CallContext };

/** Problems are not stored, so a watch scans for them. */
const RESCAN_MS = 5_000;

/** Creates the service. Only `Add` returns a credential: a signing secret that it generated. */
export function createNotificationService(options: NotificationServiceOptions): Service {
  const { scan, state, clock } = options;
  const lock = createKeyedLock();
  const list = async ({ problems }: { problems: boolean }) =>
    listNotifications(state, clock.nowMs(), problems ? await scan(Infinity) : undefined);
  return implementStrictService(NotificationService, {
    add: (given, caller) => lock(given.name, () => addTarget({ ...options, caller }, given)),
    list,
    async *watch(given, { signal }) {
      for (let last; !signal.aborted; await clock.sleep(RESCAN_MS, signal)) {
        const next = await list(given);
        if (!last || !equals(ListNotificationsReplySchema, last, next)) yield last = next;
      }
    },
    test: ({ name }, caller) => lock(name, () => testTarget({ ...options, caller }, name)),
    remove: ({ name }, caller) => lock(name, () => removeTarget({ ...options, caller }, name)),
    silence: (given, caller) => addSilence({ ...options, caller }, given),
    endSilence: async ({ id }, caller) => {
      await removeNamed({ ...options, caller }, NotificationSilence, id.trim().toLowerCase());
      return {};
    },
  });
}

async function addTarget(request: Request, given: AddNotificationTargetRequest) {
  const { state, policy, caller } = request;
  const { name, settings = create(NotificationSettingsSchema), credentials } = given;
  const previous = peekResource(state, NotificationTarget, name);
  if (previous !== undefined && !given.replace) {
    const command = sh`batuta ctl notification create ${name} --replace --type TYPE`;
    throw new CodedError("alreadyExists", `Target "${name}" exists; change it with "${command}"`);
  }
  const { type, username } = settingsOf(configOf(name, settings, {}).spec);
  const old = previous && settingsOf(previous.spec).type === type ? previous.spec : undefined;
  const stored = (secret = "") =>
    old &&
    valueForCa(peekResource(state, ConfigSecret, credentialId(urlOf(old), secret))?.spec, old.ca);
  const [url = "", token = ""] = [credentials?.url.trim(), credentials?.secret.trim()];
  const isKept = old !== undefined && url === "";
  // A stored secret is never sent to a new URL. A signing secret is not sent at all.
  const needsKey = type === "webhook" && token === "" && !isKept;
  const known = needsKey ? stored(old?.tokenSecret) : token;
  const secret = known ?? `whsec_${randomBytes(32).toString("base64")}`;
  const { spec, secrets } = configOf(name, settings, { url, secret });
  if (isKept) {
    Object.assign(spec, { url: old.url, urlSecret: old.urlSecret });
    if (type !== "email" || username !== "") spec.tokenSecret ||= old.tokenSecret;
    // The target's own credentials follow it to another CA. Those that an Admin has set do not.
    for (const each of [spec.urlSecret, spec.tokenSecret]) {
      const value = secrets.get(each) ?? stored(each);
      if (value && each.startsWith(generatedPrefixOf(name))) secrets.set(each, value);
    }
  }
  const verb = previous ? "update" : "create";
  const blank = newMetadata(NotificationTarget, name);
  const draft = () => draftOf(NotificationTarget, state.peek(blank)?.metadata ?? blank, { spec });
  try {
    targetOf(spec, (each) => secrets.get(each) ?? stored(each));
  } catch (error) {
    const text = `Cannot add notification target ${quoted(name)}: ${formatError(error)}`;
    throw new CodedError("invalidArgument", text);
  }
  policy.check(verb, blank, caller, draft());
  await Promise.all(
    [...secrets].map((pair) => putCredential(state, { ...spec, url: urlOf(spec) }, ...pair)),
  );
  await retryOnConflict(() => writeAsClient(request, verb, draft()));
  if (previous !== undefined) await removeGeneratedCredentials(state, NotificationTarget, name);
  return { secret: known === undefined ? secret : "" };
}

async function testTarget({ state, clock, caller }: Request, name: string) {
  getNamed(state, NotificationTarget, name);
  const id = await new Outbox(state, name).requestTest(clock.nowMs());
  const { testError } = await untilFound(state, NotificationTargetStatus, caller.signal, () => {
    getNamed(state, NotificationTarget, name);
    const status = peekResource(state, NotificationTargetStatus, name)?.spec;
    return status?.testId === id && status;
  });
  if (testError === "") return {};
  throw new CodedError("failedPrecondition", `Cannot notify target "${name}": ${testError}`);
}

async function removeTarget(request: Request, name: string) {
  await removeNamed(request, NotificationTarget, name);
  // The controller does the same, but only for a target that it has seen.
  await releaseTarget(request.state, name);
  return {};
}

/** Deletes the credentials and silences that this service stored for a deleted target. */
export async function releaseTarget(state: StateCore, name: string): Promise<void> {
  await removeGeneratedCredentials(state, NotificationTarget, name);
  await removeSilences(state, ({ target }) => target === name);
}

/** Deletes only silences with generated IDs. Applying a file would start the others again. */
async function removeSilences(
  state: StateCore,
  matches: (silence: NotificationSilenceSpec) => boolean,
) {
  for (const { id } of listResources(state, NotificationSilence).map(silenceOf).filter(matches)) {
    if (/^[\da-f]{8}$/.test(id)) await removeResource(state, NotificationSilence, id);
  }
}

async function addSilence(request: Request, { silence, seconds }: SilenceRequest) {
  const { state, clock } = request;
  const { target, cluster, machine, events, comment } = create(
    NotificationSilenceSpecSchema,
    silence,
  );
  const spec = { target, cluster, machine, events, comment, duration: printDuration(seconds) };
  const metadata = newMetadata(NotificationSilence, randomBytes(4).toString("hex"));
  await removeSilences(state, ({ endsMs }) => endsMs <= clock.nowMs());
  await writeAsClient(request, "create", draftOf(NotificationSilence, metadata, { spec }));
  return silenceOf(getNamed(state, NotificationSilence, metadata.id));
}
