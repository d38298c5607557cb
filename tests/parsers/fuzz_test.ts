// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/**
 * Gives damaged copies of valid input to the parsers that have no fuzz test beside their code. Each
 * must return a value or throw its own error, never a fault of the program such as a `TypeError`.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { create, toBinary } from "@bufbuild/protobuf";
import { compileGlob } from "../../lib/lang/glob.ts";
import { parseMetadata } from "../../access/sign_in/saml_metadata.ts";
import { claimOfCall, ENTRIES } from "../../access/signature/signed_call.ts";
import { readChunks } from "../../adapters/backups/chunks.ts";
import { openBackup, sealBackup } from "../../adapters/backups/format.ts";
import { backupOf, fakeSnapshot } from "../../adapters/backups/testing.ts";
import { parseMachineId } from "../../lib/base/ids.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { createCodec } from "../../lib/cosi/store/codec.ts";
import { parseGitUrl, parseHostKeys } from "../../adapters/git/remote.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import { parseHostPort } from "../../lib/lang/host_port.ts";
import { parsePathTemplate } from "../../lib/lang/jsonpath.ts";
import { parseSize } from "../../lib/lang/size.ts";
import { parseTemplate } from "../../lib/lang/template/template.ts";
import { parseVersion } from "../../lib/lang/version.ts";
import { parseManifests } from "../../lib/lang/yaml/manifests.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import { damaged, feed, INPUTS, randomOf } from "../../link/testing_fuzz.ts";
import { WatchResponseSchema } from "../../proto/gen/cosi/resource_pb.ts";
import {
  formatRecoveryKey,
  parseRecoveryKeys,
  readHeader,
} from "../../resources/encryption/sealed_key.ts";
import { readDocuments } from "../../resources/text/document.ts";
import { decodeBase64 } from "../../lib/rpc/grpc/base64.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { decodeStatusMessage } from "../../lib/rpc/grpc/status.ts";
import { parseTimeout } from "../../lib/rpc/grpc/timeouts.ts";
import { parseReplyHead, parseRequestHead } from "../../lib/rpc/http1/head.ts";
import { readNodeToken } from "../../server/join/node_token_value.ts";
import { parseExpression } from "../../soulstack/destiny/expression/parse.ts";
import { parsePermission } from "../../soulstack/keeper/access/permission.ts";
import { parseJoinToken } from "../../talos/config/join_token.ts";
import { decodePem } from "../../talos/config/secrets/pem.ts";
import { readWatchEvents } from "../../talos/watch_events.ts";

type Target = readonly [sample: Uint8Array, parse: (input: Uint8Array) => unknown];

function text(sample: string, parse: (input: string) => unknown): Target {
  return [Buffer.from(sample), (input) => parse(Buffer.from(input).toString())];
}

const UUID = "4c4c4544-0039-4810-8052-b4c04f384833";
const KEY = new Uint8Array(32).fill(7);
const CODEC = createCodec({ current: KEY });
const PLAIN_CODEC = createCodec(undefined);
const RECORD = Buffer.from("a record that is long enough to be compressed; ".repeat(40));

const { snapshot, secrets, versions } = backupOf(fakeSnapshot(512));
const header = { cluster: "one", uuid: "u", createdMs: 1, versions };
const BACKUP = Buffer.concat(
  await Array.fromAsync(sealBackup({ header, secrets, snapshot }, KEY, []), (part) => part.slice()),
);

async function readBackup(input: Uint8Array): Promise<void> {
  await using file = readChunks(ReadableStream.from([Uint8Array.from(input)]));
  await Array.fromAsync((await openBackup(file, { key: KEY })).snapshot);
}

function readClaim(input: string): unknown {
  const [signature = "", timestamp = "", payload = ""] = input.replace(/[^ -~]/g, "?").split("|");
  const metadata = Metadata.from({
    [ENTRIES.signature]: signature,
    [ENTRIES.timestamp]: timestamp,
    [ENTRIES.payload]: payload,
  });
  return claimOfCall({ path: "/a/b", metadata }, 1000);
}

const TARGETS: Readonly<Record<string, Target>> = {
  "YAML": text(
    "a: &x {b: [1, 0x2, \"c\\n\", 'd']}\nc: *x\n? e\n: !!str |-\n  f\ng:\n  - <<: *x\n    h: >+\n      i\n---\n- ~\n",
    parseValues,
  ),
  "Kubernetes manifests": text(
    "apiVersion: v1\nkind: List\nitems:\n  - {apiVersion: v1, kind: Pod, metadata: {name: a, namespace: b}}\n",
    parseManifests,
  ),
  "resource files": text(
    "metadata: {type: Clusters.omni.sidero.dev, id: a, labels: {b: c}}\nspec: {talosversion: 1.13.9}\n",
    (input) => readDocuments(input, "a.yaml"),
  ),
  "Go templates": text(
    '{{- define "a"}}{{printf "%05.1f %q" 1.5 \'x\'}}{{end}}{{range $i := 3}}{{end}}{{if eq 1 0x1 | not}}{{else}}{{template "a"}}{{end}}',
    (input) =>
      parseTemplate({ name: "a", text: input }, { steps: 1000, length: 10_000 }).fill(null),
  ),
  "JSONPath": text(
    `a{range $.a[?(@.b>=1)]}{..b}{['c','b']}{"\\n"}{end}{.a[0:2:1].*}{.a[-1].c\\.d}`,
    (input) => parsePathTemplate(input)({ a: [{ b: 1, c: null }, { b: [2n], "c.d": "e" }] }),
  ),
  "HTTP/1.1 requests": text(
    "POST /a?b HTTP/1.1\r\nHost: a\r\nContent-Length: 12\r\nConnection: close",
    parseRequestHead,
  ),
  "HTTP/1.1 replies": text(
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: keep-alive",
    (input) => parseReplyHead(input, "GET"),
  ),
  "gRPC headers": text(
    "1500m",
    (input) => [parseTimeout(input), decodeBase64(input), decodeStatusMessage(`%${input}%E2`)],
  ),
  "request signatures": text(
    'siderov1 a@example.org 0123abcd c2ln|1|{"headers":{"x-sidero-timestamp":["1"]},"method":"/a/b"}',
    readClaim,
  ),
  "SAML metadata": text(
    '<EntityDescriptor entityID="a"><IDPSSODescriptor><KeyDescriptor><KeyInfo><X509Data><X509Certificate>AA</X509Certificate></X509Data></KeyInfo></KeyDescriptor><SingleSignOnService Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect" Location="https://a.example"/></IDPSSODescriptor></EntityDescriptor>',
    parseMetadata,
  ),
  "patterns of access policies": text("prod-[a-c]*\\?", (input) => compileGlob(input)?.("prod-a?")),
  "join tokens": text(`v2:${btoa('{"extra_data":{"a":"b"},"signature":"c2ln"}')}`, parseJoinToken),
  "machine UUIDs": text(UUID, parseMachineId),
  "node tokens": text(btoa('{"fingerprint":"a","token":"b"}'), readNodeToken),
  "sealed disk keys": [Buffer.alloc(120, 1), readHeader],
  "recovery keys": text(
    `# a comment\n${formatRecoveryKey({ id: UUID, secret: KEY })}\n`,
    (input) => parseRecoveryKeys(input, "keys"),
  ),
  "etcd backups": [BACKUP, readBackup],
  "encrypted state records": [CODEC.seal(RECORD), CODEC.open],
  "compressed state records": [PLAIN_CODEC.seal(RECORD), PLAIN_CODEC.open],
  "watch events of machines": [
    toBinary(
      WatchResponseSchema,
      create(WatchResponseSchema, {
        event: [{ resource: { metadata: { id: "a" }, spec: { yamlSpec: "a: b" } } }, {
          error: "e",
        }],
      }),
    ),
    readWatchEvents,
  ],
  "PEM": text("-----BEGIN A-----\nAAAA\n-----END A-----\n", decodePem),
  "git URLs": text("ssh://git@example.org:22/a/b.git", parseGitUrl),
  "SSH host keys": text(`SHA256:${"A".repeat(43)}`, parseHostKeys),
  "durations, sizes, versions and addresses": text(
    "1h30m 1.5GiB v1.2.3-rc.1 [::1]:80",
    (input) =>
      input.split(" ").map((word) =>
        [parseDuration, parseSize, parseVersion, parseHostPort].map((parse) => parse(word))
      ),
  ),
  "Soul Stack expressions": text(
    "a.b[0] + 1.5 in ['x', r\"y\"] ? f(-2u) : {c: !d}.all(e, e)",
    parseExpression,
  ),
  "Keeper permissions": text("incarnation.* on coven=a OR (coven=b AND coven=c)", parsePermission),
};

/** The errors that the runtime throws for a fault of the program. */
const FAULTS = [TypeError, ReferenceError, SyntaxError, URIError, RangeError];

/** The protobuf library reports a truncated message with a `RangeError`. */
function isFault(name: string, error: unknown): boolean {
  if (name === "watch events of machines" && error instanceof RangeError) return false;
  return !(error instanceof Error) || FAULTS.some((fault) => error instanceof fault);
}

for (const [name, [sample, parse]] of Object.entries(TARGETS)) {
  Deno.test(`the parser of ${name} reads or refuses damaged input (BATUTA_SEED=${SEED})`, async () => {
    await parse(sample);
    const random = randomOf(SEED);
    await feed(INPUTS / 50, async () => {
      const input = damaged(sample, random);
      await Promise.try(parse, input).catch((error) =>
        ok(!isFault(name, error), `input ${input.toBase64()}: ${error?.stack}`)
      );
    });
  });
}
