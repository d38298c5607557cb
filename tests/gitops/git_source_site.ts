// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server and a repository for the tests of git sources. @module */

import { ok } from "node:assert/strict";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { enrol } from "../../access/accounts/testing.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  createRepository,
  GIT_PASSWORD,
  serveHttps,
  type TestFile,
} from "../../adapters/git/testing.ts";
import {
  GitSourceService,
  type GitSourceSettingsSchema,
  type GitSourceStatusSpec,
} from "../../proto/gen/batuta/git_source_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { startSecured } from "../support/secured_server.ts";
import { machineClass, template } from "./definitions.ts";

export type Settings = Omit<MessageInitShape<typeof GitSourceSettingsSchema>, "$typeName">;
export type Files = Readonly<Record<string, TestFile>>;

export const PATCH = "machine:\n  env: {A: b}\n";

export const FIRST: Files = {
  "fleet/a.yaml": template("a"),
  "fleet/classes.yml": machineClass("small"),
  "fleet/manifest.yaml": "apiVersion: cluster.x-k8s.io/v1\nkind: Cluster\nmetadata: {name: x}\n",
  "fleet/README.md": "{{",
  "shared/env.yaml": PATCH,
};

export function errorsOf({ errors }: GitSourceStatusSpec): string {
  return errors.map(({ file, line, message }) => `${file}:${line}: ${message}`).join("\n");
}

/** A server, and a repository with the cluster "a" that is not yet a source. */
export async function startSourceSite() {
  await using stack = new AsyncDisposableStack();
  const repository = stack.use(await createRepository());
  const git = stack.use(await serveHttps(repository));
  const talosVersions = [{ version: "1.12.9", kubernetes: ["1.34.1"] }];
  const server = stack.use(await startSecured({ talosVersions }));
  const admin = await server.as("admin@example.com", "Admin");
  await enrol(server.state, "gitops", "Operator");
  await repository.commit(FIRST);
  const client = createClient(GitSourceService, admin.channel);
  const sync = async (confirmation = "", name = "fleet"): Promise<GitSourceStatusSpec> => {
    const { status } = await client.sync({ name, confirmation });
    ok(status);
    return status;
  };
  const request = (settings: Settings = {}, name = "fleet") => ({
    name,
    settings: {
      ...git.remote,
      hostKeys: [],
      path: "fleet",
      account: "gitops",
      intervalSeconds: 3600,
      ...settings,
    },
    credentials: { password: GIT_PASSWORD },
  });
  const metadataOf = (type: ResourceType, id: string) =>
    server.state.peek(refOf(type, id))?.metadata;
  const running = stack.move();
  return {
    repository,
    git,
    server,
    admin,
    client,
    sync,
    request,
    metadataOf,
    async add(settings: Settings = {}, name = "fleet") {
      await client.add({ ...request(settings, name), replace: true });
      return await sync("", name);
    },
    async push(files: Files) {
      await repository.commit(files);
      return await sync();
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
