// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements the subcommands of `batuta ctl jointoken`. @module */

import { type Timestamp, timestampDate, timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../../lib/base/errors.ts";
import { REDACTED } from "../../../lib/base/redact.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  createResource,
  findResource,
  findResources,
  putResource,
  replaceResource,
} from "../../../lib/cosi/typed.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import {
  ANNOTATION_DEPENDENTS,
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_MAX_USES,
  ANNOTATION_USES,
} from "../../../resources/labels.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
  JoinTokenUsage,
} from "../../../resources/link/join_token.ts";
import {
  limitsOf,
  tokenFingerprint,
  tokenStateOf,
  whyTokenIsInvalid,
} from "../../../resources/link/join_token_terms.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { isColorTerminal } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { createTable } from "../output/table.ts";
import { listMachines } from "../machine/list.ts";
import { readSeconds } from "../usage.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

type Token = Resource<typeof JoinToken>;

/** The maximum number of dependent machines that an error lists. */
const MAX_LISTED_MACHINES = 10;

/** Finds a token by name, fingerprint or secret. Errors never repeat the argument. */
export async function resolveToken(state: State, word: string): Promise<Token> {
  const all = await findResources(state, JoinToken);
  const wanted = word.trim();
  const [found, ...others] = all.filter(({ metadata: { id }, spec }) =>
    id === wanted || spec.name === wanted || tokenFingerprint(id) === wanted.toLowerCase()
  );
  if (found === undefined) {
    throw new CodedError(
      "notFound",
      'Cannot find the join token: "batuta ctl jointoken list" shows names and fingerprints',
    );
  }
  if (others.length === 0) return found;
  const fingerprints = [found, ...others].map(({ metadata }) => tokenFingerprint(metadata.id));
  throw usageError(
    `Several join tokens have this name; use one of these fingerprints: ${fingerprints.join(", ")}`,
  );
}

/** Redacts the secret in server errors, which name a token by its ID, and that ID is the secret. */
export async function withSecretRedacted(secret: string, work: Promise<void>): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!(error instanceof CodedError) || !error.message.includes(secret)) throw error;
    throw new CodedError(error.code, error.message.replaceAll(secret, REDACTED));
  }
}

function withToken(
  word: string,
  options: ConnectOptions,
  work: (state: State, token: Token) => Promise<void>,
): Promise<void> {
  return withState(options, async (state) => {
    const token = await resolveToken(state, word);
    await withSecretRedacted(token.metadata.id, work(state, token));
  });
}

function readExpiry(ttl = "never"): { readonly expirationTime?: Timestamp } {
  if (ttl === "never") return {};
  const seconds = readSeconds("--ttl", ttl, '30m or 720h, or "never"');
  return { expirationTime: timestampFromMs(Math.round(Date.now() + seconds * 1000)) };
}

function printExpiry(time: Timestamp | undefined): string {
  return time === undefined ? "never" : timestampDate(time).toISOString().replace(/\.\d+/, "");
}

/** Creates a token and its limits in one write, so that it never exists without them. */
export async function runCreate(
  name: string,
  options: ConnectOptions & {
    readonly ttl?: string;
    readonly uses?: string;
    readonly machine?: readonly string[];
  },
): Promise<void> {
  const { ttl, uses, machine } = options;
  if (uses !== undefined && !/^[1-9]\d{0,8}$/.test(uses)) {
    throw usageError(`--uses must be a number above zero: got "${uses}"`);
  }
  const content = {
    spec: { name: name.trim(), ...readExpiry(ttl) },
    annotations: {
      ...(uses === undefined ? {} : { [ANNOTATION_MAX_USES]: uses }),
      ...(machine === undefined ? {} : { [ANNOTATION_FOR_MACHINES]: machine.join(",") }),
    },
  };
  const secret = crypto.getRandomValues(new Uint8Array(24)).toHex();
  await withState(
    options,
    (state) => withSecretRedacted(secret, createResource(state, JoinToken, secret, content)),
  );
  console.log(secret);
}

/** Lists the tokens by name. */
export async function runList(options: ConnectOptions & OutputOptions): Promise<void> {
  const statuses = await withState(options, (state) => findResources(state, JoinTokenStatus));
  const tokens = statuses.toSorted((a, b) => a.spec.name.localeCompare(b.spec.name)).map(
    ({ metadata, spec }) => {
      const { maxUses = null, machines = null } = limitsOf(metadata);
      return {
        name: spec.name,
        fingerprint: tokenFingerprint(metadata.id),
        state: tokenStateOf({ metadata, spec }),
        default: spec.isDefault,
        expires: spec.expirationTime ? printExpiry(spec.expirationTime) : null,
        uses: Number(metadata.annotations[ANNOTATION_USES] ?? 0),
        maxUses,
        machines: Number(spec.useCount),
        dependent: Number(metadata.annotations[ANNOTATION_DEPENDENTS] ?? 0),
        allowedMachines: machines,
      };
    },
  );
  const rows = tokens.map(({ allowedMachines: allowed, ...token }) => [
    token.name,
    token.fingerprint,
    token.state + (token.default ? ", default" : ""),
    token.expires ?? "never",
    token.maxUses === null ? "any" : `${token.uses}/${token.maxUses}`,
    String(token.machines),
    String(token.dependent),
    allowed && allowed.length > 1 ? `${allowed.length} machines` : allowed?.join() ?? "any",
  ]);
  const columns = [
    "name",
    "fingerprint",
    "state",
    "expires",
    "uses",
    "machines",
    "dependent",
    "for",
  ];
  print(
    options.output,
    tokens,
    () => createTable(columns, { bold: isColorTerminal() }).render(rows),
  );
}

/** The number of machines that need a token to rejoin, and the reasons for the first few. */
async function dependentsOf(state: State, { metadata: { id } }: Token) {
  const status = await findResource(state, JoinTokenStatus, id);
  return {
    count: Number(status?.metadata.annotations[ANNOTATION_DEPENDENTS] ?? 0),
    reasons: new Map(status?.spec.warnings.map(({ machine, message }) => [machine, message])),
  };
}

/** Lists the machines that joined with a token. */
export function runMachines(word: string, options: ConnectOptions & OutputOptions): Promise<void> {
  return withToken(word, options, async (state, token) => {
    const [{ count, reasons }, usages, all] = await Promise.all([
      dependentsOf(state, token),
      findResources(state, JoinTokenUsage),
      listMachines(state, {}),
    ]);
    const own = new Set(
      usages.filter(({ spec }) => spec.tokenId === token.metadata.id).map(({ metadata }) =>
        metadata.id
      ),
    );
    const others = count > reasons.size
      ? `unknown: the server lists only ${reasons.size} of ${count}`
      : "no";
    const machines = all.machines.filter(({ uuid }) => own.has(uuid))
      .map(({ uuid: id, name, cluster }) => ({
        machine: id,
        name,
        cluster,
        dependent: reasons.has(id) || (count > reasons.size ? null : false),
        reason: reasons.get(id) ?? "",
      }));
    const rows = machines.map((
      { machine, name, cluster, dependent, reason },
    ) => [machine, name, cluster, dependent ? `yes: ${reason}` : others]);
    const columns = ["machine", "name", "cluster", "dependent"];
    const table = createTable(columns, { bold: isColorTerminal() });
    print(options.output, machines, () => table.render(rows));
  });
}

/** Revokes or deletes a token, unless that would lock machines out. */
export function runRevokeOrDelete(
  verb: "revoke" | "delete",
  word: string,
  options: ConnectOptions & { readonly force?: boolean },
): Promise<void> {
  return withToken(word, options, async (state, token) => {
    const { metadata, spec } = token;
    const { count, reasons } = await dependentsOf(state, token);
    if (count > 0 && options.force !== true) {
      const lines = [...reasons].slice(0, MAX_LISTED_MACHINES).map(([machine, why]) =>
        `\n  ${machine}: ${why}`
      );
      throw new CodedError(
        "failedPrecondition",
        `Cannot ${verb} join token "${spec.name}" without --force: ${count} of its machines could not rejoin after a reboot without this token${
          lines.join("")
        }`,
      );
    }
    if (verb === "delete") await state.teardownAndDestroy(metadata);
    else await replaceResource(state, JoinToken, token, { spec: { ...spec, revoked: true } });
    console.log(`join token "${spec.name}" is ${verb}d`);
    const chosen = await findResource(state, DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID);
    if (chosen?.spec.tokenId !== metadata.id) return;
    console.log(
      'it is still the default token; choose another with "batuta ctl jointoken make-default"',
    );
  });
}

/** Makes a revoked token valid again. */
export function runUnrevoke(word: string, options: ConnectOptions): Promise<void> {
  return withToken(word, options, async (state, token) => {
    const spec = { ...token.spec, revoked: false };
    await replaceResource(state, JoinToken, token, { spec });
    const end = whyTokenIsInvalid(spec, Date.now());
    console.log(`join token "${spec.name}" is no longer revoked${end ? `, but ${end}` : ""}`);
  });
}

/** Changes the expiry time of a token. */
export function runRenew(
  word: string,
  options: ConnectOptions & { readonly ttl: string },
): Promise<void> {
  const expiry = readExpiry(options.ttl);
  return withToken(word, options, async (state, token) => {
    const { name, revoked } = token.spec;
    await replaceResource(state, JoinToken, token, { spec: { name, revoked, ...expiry } });
    console.log(
      `join token "${name}" expires: ${printExpiry(expiry.expirationTime)}${
        revoked ? "; it stays revoked" : ""
      }`,
    );
  });
}

/** Makes a token the default. */
export function runMakeDefault(word: string, options: ConnectOptions): Promise<void> {
  return withToken(word, options, async (state, { metadata, spec }) => {
    await putResource(state, DefaultJoinToken, {
      id: DEFAULT_JOIN_TOKEN_ID,
      spec: { tokenId: metadata.id },
    });
    console.log(`join token "${spec.name}" is the default`);
  });
}

/** Prints the kernel arguments or configuration documents that a machine needs to join. */
export function runJoinConfig(
  form: "kernel-args" | "machine-config",
  word: string | undefined,
  options: ConnectOptions & OutputOptions & { readonly grpcTunnel?: boolean },
): Promise<void> {
  return withState(options, async (state, channel) => {
    const { kernelArgs, config } = await createClient(ManagementService, channel)
      .getMachineJoinConfig({
        joinToken: word === undefined ? "" : (await resolveToken(state, word)).metadata.id,
        useGrpcTunnel: options.grpcTunnel === true,
      });
    if (form === "kernel-args") {
      print(options.output, { kernelArgs }, () => `${kernelArgs.join(" ")}\n`);
    } else print(options.output, { config }, () => `${config.trimEnd()}\n`);
  });
}
