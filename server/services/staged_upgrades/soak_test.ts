// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ALL, startFleet } from "./testing_fleet.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

Deno.test("a query judges the whole soak time: no answer holds, and a failure stops", async () => {
  let values = ["0"];
  await using prometheus = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => {
      const result = values.map((value) => ({ value: [0, value] }));
      return Response.json({ status: "success", data: { resultType: "vector", result } });
    },
  );
  await using fleet = await startFleet();
  const url = `http://127.0.0.1:${prometheus.addr.port}`;
  const checks = [{ name: "errors", url, query: "errors", condition: "value < 1" }];
  await fleet.declare("a", { [SETTINGS.healthChecks.key]: JSON.stringify(checks) });
  const settings = { ...ALL.settings, soakSeconds: 600 };
  await (await fleet.clientOf("ops@example.com", "Operator")).create({ ...ALL, settings });
  await fleet.settle();
  await fleet.finish("a");
  strictEqual(await fleet.settle(), "running: upgrading pending pending");
  match(fleet.upgrade()?.clusters[0]?.message ?? "", /waiting for new samples/);
  strictEqual(await fleet.settle(90_000), "running: upgraded pending pending");
  values = ["3"];
  await fleet.settle(60_000);
  match(fleet.upgrade()?.message ?? "", /^waiting for a: health checks: "errors" fails: .* 3$/);
  values = [];
  await fleet.settle(60_000);
  strictEqual(await fleet.settle(60 * 60_000), "running: upgraded pending pending");
  match(fleet.upgrade()?.clusters[0]?.message ?? "", /"errors" has no answer/);
  values = ["0"];
  strictEqual(await fleet.settle(60_000), "running: upgraded upgrading pending");
  values = ["3"];
  await fleet.settle(60_000);
  match(await fleet.settle(30 * 60_000) ?? "", /^failed: failed /);
});

Deno.test("a check that failed before a cluster's turn counts only once it has passed", async () => {
  let status = 503;
  await using shop = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => new Response(null, { status }),
  );
  await using fleet = await startFleet();
  const text = JSON.stringify([{ name: "shop", url: `http://127.0.0.1:${shop.addr.port}` }]);
  await fleet.declare("a", { [SETTINGS.healthChecks.key]: text });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await fleet.settle();
  await fleet.finish("a");
  match(await fleet.settle() ?? "", /^running: upgraded /);
  status = 200;
  await fleet.settle(60_000);
  status = 503;
  await fleet.settle(60_000);
  match(fleet.upgrade()?.message ?? "", /"shop" fails/);
});

Deno.test("a check that recovers during a cluster's upgrade judges that upgrade", async () => {
  let status = 503;
  await using shop = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    () => new Response(null, { status }),
  );
  await using fleet = await startFleet();
  const text = JSON.stringify([{ name: "shop", url: `http://127.0.0.1:${shop.addr.port}` }]);
  await fleet.declare("a", { [SETTINGS.healthChecks.key]: text });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  await fleet.settle();
  status = 200;
  await fleet.settle(60_000);
  status = 503;
  await fleet.finish("a");
  strictEqual(await fleet.settle(60_000), "running: upgrading pending pending");
  match(fleet.upgrade()?.message ?? "", /"shop" fails/);
});

Deno.test("a Job runs before a cluster's turn, and holds nothing if it fails then", async () => {
  await using fleet = await startFleet();
  await putResource(fleet.state, KubernetesHealthCheck, {
    id: "ceph",
    labels: { [LABEL_CLUSTER]: "a" },
    spec: {},
  });
  await putResource(fleet.state, KubernetesHealthCheckStatus, {
    id: "ceph",
    spec: { error: "a failure of last week" },
  });
  await (await fleet.clientOf("ops@example.com", "Operator")).create(ALL);
  strictEqual(await fleet.settle(), "running: pending pending pending");
  await fleet.answerCheck("degraded");
  strictEqual(await fleet.settle(), "running: upgrading pending pending");
  await fleet.finish("a");
  match(await fleet.settle() ?? "", /^running: upgraded /);
});
