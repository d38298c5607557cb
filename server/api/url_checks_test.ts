// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { draftOf, newMetadata, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { start } from "../changes/testing_site.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";

const { key } = SETTINGS.healthChecks;
const SPEC = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };
const OUTSIDE = '{name: shop, url: "https://shop.example.org/"}';
const REFUSAL = /"shop" of cluster "a": only an Admin/;

Deno.test("only an Admin adds or edits a check with a URL, and an Operator keeps or removes it", async () => {
  await using server = startAuthTestServer();
  await putResource(server.state, OfferedTalosVersion, {
    id: SPEC.talosVersion,
    spec: { version: SPEC.talosVersion, compatibleKubernetesVersions: [SPEC.kubernetesVersion] },
  });
  const operator = await server.as("ops@example.com", "Operator");
  const admin = await server.as("admin@example.com", "Admin");
  const set = ({ state }: typeof admin, checks: string) =>
    putResource(state, Cluster, { id: "a", spec: SPEC, annotations: { [key]: `[${checks}]` } });
  await rejects(set(operator, OUTSIDE), REFUSAL);
  await set(operator, '{name: shop, service: "shop/web:80"}');
  await rejects(set(operator, `longhorn, ${OUTSIDE}`), REFUSAL);
  await set(admin, OUTSIDE);
  await set(operator, `longhorn, ${OUTSIDE}`);
  await rejects(set(operator, OUTSIDE.replace("org/", "org/other")), REFUSAL);
  await rejects(set(operator, OUTSIDE.replace("}", ", query: up, condition: value > 0}")), REFUSAL);
  await set(operator, "longhorn");
  await rejects(set(operator, OUTSIDE), REFUSAL);
});

Deno.test("a change set, as of git or a revert, has the permissions of its account", async () => {
  const draft = draftOf(Cluster, newMetadata(Cluster, "a"), {
    spec: SPEC,
    annotations: { [key]: `[${OUTSIDE}]` },
  });
  await using ofOperator = await start();
  await rejects(ofOperator.port.write(draft, ofOperator.actor), REFUSAL);
  strictEqual(peekResource(ofOperator.state, Cluster, "a"), undefined);
  await using ofAdmin = await start("Admin");
  await ofAdmin.port.write(draft, ofAdmin.actor);
  strictEqual(peekResource(ofAdmin.state, Cluster, "a")?.metadata.annotations[key], `[${OUTSIDE}]`);
});
