// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues, rotates and verifies the client certificates of agents. An agent gets its first
 * certificate with a bootstrap token and later ones with its current certificate. The database
 * stores only fingerprints.
 *
 * Vault signs before the database transaction begins. A certificate without a database row gives no
 * access, and the token stays valid if signing fails.
 *
 * @module
 */

// @peculiar/x509 finds its implementations through decorators, which need this polyfill first.
import "reflect-metadata";
import { Buffer } from "node:buffer";
import { createHash, X509Certificate } from "node:crypto";
import { type Timestamp, timestampFromDate } from "@bufbuild/protobuf/wkt";
import { Pkcs10CertificateRequest, SubjectAlternativeNameExtension } from "@peculiar/x509";
import { CodedError, detailOf } from "../../../lib/base/errors.ts";
import type { BootstrapRequest } from "../../../proto/gen/soul/keeper_pb.ts";
import { parseSid, SID_FORM } from "../../destiny/modules/sid.ts";
import type { Backends } from "../backends.ts";
import { CHANNELS } from "../cluster/channels.ts";
import { hashOfToken, lockHost } from "../hosts/registry.ts";
import { writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";

const AGENT = { aid: null, source: "soul_grpc" } as const;
const ALTERNATIVE_NAMES = "2.5.29.17";
const MAX_REQUEST_BYTES = 8192;

export interface IssuedSeed {
  readonly certificatePem: Uint8Array;
  readonly caChainPem: Uint8Array;
  readonly notAfter: Timestamp;
}

/** The authenticated agent of a stream. */
export interface Identity {
  readonly sid: string;
  readonly fingerprint: string;
}

function fingerprintOf({ publicKey }: X509Certificate): string {
  return createHash("sha256").update(publicKey.export({ type: "spki", format: "der" })).digest(
    "hex",
  );
}

async function isRequestOf(sid: string, pem: string): Promise<boolean> {
  const request = new Pkcs10CertificateRequest(pem);
  const names = request.getExtensions(ALTERNATIVE_NAMES).flatMap(({ rawData }) =>
    new SubjectAlternativeNameExtension(rawData).names.items
  ).map(({ type, value }) => `${type}:${value}`);
  return request.subject === `CN=${sid}` && names.join() === `dns:${sid}` &&
    (request.publicKey.algorithm as EcKeyAlgorithm).namedCurve === "P-256" &&
    await request.verify();
}

async function readRequest(sid: string, bytes: Uint8Array): Promise<string> {
  const pem = new TextDecoder().decode(bytes);
  if (bytes.length <= MAX_REQUEST_BYTES && await isRequestOf(sid, pem).catch(() => false)) {
    return pem;
  }
  throw new CodedError(
    "invalidArgument",
    `The agent's certificate signing request must be PEM, signed by its ECDSA P-256 key, with "${sid}" as common name and as only DNS name`,
  );
}

async function issue(
  { vault, config, sql: database }: Backends,
  sid: string,
  request: string,
  status: "active" | "issued",
  makeWay: (sql: Queries) => Promise<void>,
): Promise<IssuedSeed> {
  const { certificate, chain, serial } = await vault.sign(request, sid, config.timings.seed_ttl)
    .catch((cause) => {
      // deno-lint-ignore batuta/no-message-matching -- Vault writes this text
      if (String(detailOf(cause, "vaultErrors")).includes("not allowed by this role")) {
        throw new CodedError(
          "invalidArgument",
          `Vault signs no certificate for "${sid}": add the host's domain to allowed_domains of the PKI role "${config.vault.pki_role}"`,
        );
      }
      throw new CodedError("unavailable", "Vault failed to sign the certificate of an agent", {
        cause,
      });
    });
  const parsed = new X509Certificate(certificate);
  const [fingerprint, end] = [fingerprintOf(parsed), new Date(parsed.validTo)];
  await database.begin(async (sql) => {
    await lockHost(sql, sid);
    await makeWay(sql);
    await sql`update soul_seeds set status = 'orphaned' where sid = ${sid} and status = 'issued'`;
    const made = await sql`
      insert into soul_seeds (fingerprint, sid, serial, status, expires_at, issued_by)
      values (${fingerprint}, ${sid}, ${serial}, ${status}, ${end}, ${config.kid})
      on conflict do nothing`;
    if (made.count === 0) {
      throw new CodedError(
        "invalidArgument",
        "The agent's private key was used before for another certificate: generate a new key",
      );
    }
    await writeAudit(sql, AGENT, status === "active" ? "soul.onboarded" : "soul.seed-rotated", {
      sid,
      fingerprint,
    });
  });
  return {
    certificatePem: Buffer.from(certificate),
    caChainPem: Buffer.from(chain),
    notAfter: timestampFromDate(end),
  };
}

/** An unauthenticated client gets the same error for every reason. The real reason is logged. */
export async function onboard(
  backends: Backends,
  { sid, bootstrapToken, csrPem }: BootstrapRequest,
): Promise<IssuedSeed> {
  if (parseSid(sid) !== sid) {
    throw new CodedError("invalidArgument", `The SID (host ID) must be ${SID_FORM}`);
  }
  const [request, hash] = [await readRequest(sid, csrPem), hashOfToken(bootstrapToken)];
  const check = async (sql: Queries) => {
    const [{ reason } = { reason: "the token is unknown" }] = await sql<
      { reason: string | null }[]
    >`
      select case when sid <> ${sid} then 'the token is that of another host'
        when used_at is not null then 'the token was used'
        when expires_at <= now() then 'the token has expired'
        when transport <> 'agent' then 'the host is reached by SSH' end as reason
      from bootstrap_tokens join souls using (sid) where token_hash = ${hash}`;
    if (reason === null) return;
    backends.log.warn("onboarding refused", { host: sid, reason });
    throw new CodedError(
      "permissionDenied",
      `The bootstrap token is not valid for "${sid}": it works once, for its own host, until it expires; have another one issued`,
    );
  };
  await check(backends.sql);
  const seed = await issue(backends, sid, request, "active", async (sql) => {
    await check(sql);
    await sql`
      update bootstrap_tokens set used_at = now(), used_by = ${backends.config.kid}
      where token_hash = ${hash}`;
    await sql`update soul_seeds set status = 'superseded' where sid = ${sid} and status = 'active'`;
    await sql`update souls set status = 'connected' where sid = ${sid}`;
  });
  backends.signals.send(CHANNELS.revoked, sid);
  return seed;
}

/**
 * The old certificate stays valid until the agent presents the new one, so a lost reply causes no
 * lockout.
 */
export async function rotate(
  backends: Backends,
  { sid, fingerprint }: Identity,
  csrPem: Uint8Array,
): Promise<IssuedSeed> {
  return await issue(backends, sid, await readRequest(sid, csrPem), "issued", async (sql) => {
    if ((await listValidFingerprints(sql, [fingerprint])).size === 0) {
      throw invalidCertificateError(sid);
    }
  });
}

export function invalidCertificateError(
  sid: string,
  status = "revoked, replaced or expired",
): CodedError {
  return new CodedError(
    "permissionDenied",
    `The certificate of "${sid}" is ${status}: onboard the host with a new token and "soul init --force"`,
  );
}

/** Returns the host of a TLS-verified client certificate, and the digest of its stored facts. */
export async function identify(
  { sql: database }: Backends,
  certificate: X509Certificate | undefined,
): Promise<Identity & { factsDigest: string | null; version: string | null }> {
  const sid = parseSid(/^DNS:(.*)$/.exec(certificate?.subjectAltName ?? "")?.[1] ?? "");
  if (certificate === undefined || sid === undefined) {
    throw new CodedError(
      "permissionDenied",
      "The agent's client certificate must name one host, as its only DNS subject alternative name",
    );
  }
  const fingerprint = fingerprintOf(certificate);
  const read = async (sql: Queries) => {
    const [row] = await sql`
      select seed.status, transport, facts_digest, agent_version
      from soul_seeds seed join souls using (sid)
      where fingerprint = ${fingerprint} and sid = ${sid}`;
    if (!row || !["issued", "active"].includes(row.status)) {
      throw invalidCertificateError(sid, row?.status ?? "unknown");
    }
    if (row.transport === "agent") return row;
    throw new CodedError(
      "permissionDenied",
      `Host "${sid}" is reached by SSH: stop its agent, or change its transport to "agent" in the Keeper`,
    );
  };
  const { status, facts_digest: factsDigest, agent_version: version } = await read(database);
  if (status === "issued") {
    await database.begin(async (sql) => {
      await lockHost(sql, sid);
      await read(sql);
      await sql`update soul_seeds set status = 'superseded' where sid = ${sid} and status = 'active'`;
      await sql`update soul_seeds set status = 'active' where fingerprint = ${fingerprint}`;
    });
  }
  return { sid, fingerprint, factsDigest, version };
}

/** Returns the fingerprints whose certificates are still valid for a stream. */
export async function listValidFingerprints(
  sql: Queries,
  fingerprints: string[],
): Promise<Set<string>> {
  const rows = await sql`
    select fingerprint from soul_seeds seed join souls using (sid)
    where fingerprint = any(${fingerprints}) and seed.status = 'active' and expires_at > now()
      and transport = 'agent'`;
  return new Set(rows.map((row) => row.fingerprint));
}
