// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import { createArchives } from "../../../adapters/backups/archive.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../../resources/backup/backup_store.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_RESTORE_FROM } from "../../../resources/labels.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import { withBackupChecks } from "./write_checks.ts";

const CALLER = { path: "", metadata: new Metadata(), remoteAddress: "127.0.0.1", remotePort: 1 };

function policyFor(role: Role) {
  const check = (): void => {
    if (role === "Reader") throw new CodedError("permissionDenied", "Readers may not write");
  };
  return withBackupChecks({ check }, {
    state: createState({ store: openMemoryStore() }, []),
    authorizer: { principalOf: () => ({ ...ANONYMOUS, role }) },
    findArchive: createArchives({ clock: systemClock, recoveryKeys: [] }),
  });
}

Deno.test("a bucket is stored only if its key may list and write", async () => {
  const calls: string[] = [];
  await using s3 = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      await request.arrayBuffer();
      calls.push(request.method);
      const methods = /Credential=([^/]+)/.exec(request.headers.get("authorization") ?? "")?.[1];
      return methods?.includes(request.method)
        ? new Response("<ListBucketResult/>")
        : new Response("<Error><Code>AccessDenied</Code></Error>", { status: 403 });
    },
  );
  // The access key ID names the methods that the key is allowed.
  const write = async (accessKeyId: string, role: Role = "Admin"): Promise<void> => {
    const endpoint = `http://127.0.0.1:${s3.addr.port}`;
    const draft = draftOf(EtcdBackupS3Config, newMetadata(EtcdBackupS3Config, S3_CONFIG_ID), {
      spec: { bucket: "etcd", endpoint, accessKeyId, secretAccessKey: "secret" },
    });
    await policyFor(role).prepare?.("create", draft, CALLER);
  };
  await rejects(write("GET-PUT", "Reader"), { code: "permissionDenied" });
  deepStrictEqual(calls, []);
  await write("GET-PUT");
  deepStrictEqual(calls, ["GET", "PUT", "DELETE"]);
  for (const key of ["GET", "PUT"]) {
    await rejects(write(key), /bucket test failed: .*403 AccessDenied/);
  }
});

Deno.test("only an Admin creates a cluster that takes over a deleted cluster", () => {
  const annotations = { [ANNOTATION_RESTORE_FROM]: "uuid" };
  const draft = draftOf(Cluster, newMetadata(Cluster, "one"), { spec: {}, annotations });
  policyFor("Admin").check("create", draft.metadata, CALLER, draft);
  throws(() => policyFor("Operator").check("create", draft.metadata, CALLER, draft), /role Admin/);
});
