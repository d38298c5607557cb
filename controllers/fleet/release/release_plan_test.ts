// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ClusterReleaseStatusSpec_State as State,
  ClusterReleaseStatusSpecSchema,
} from "../../../proto/gen/batuta/release_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KubernetesVersion } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_MANAGED_BY_GITOPS,
  ANNOTATION_TALOS_VERSION,
} from "../../../resources/labels.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { planRelease, type ReleaseFacts } from "./release_plan.ts";

const DAY_MS = 86_400_000;
const NOW_MS = 100 * DAY_MS;
const FOLLOWS = { [SETTINGS.releaseChannel.key]: "patch" };
const KUBERNETES = ["1.34.1", "1.34.2", "1.34.10", "1.35.0", "1.35.1", "1.36.0"];

function aged<T extends ResourceType>(resource: Resource<T>, days: number): Resource<T> {
  const created = timestampFromMs(NOW_MS - days * DAY_MS);
  return { ...resource, metadata: { ...resource.metadata, created } };
}

function talos(
  id: string,
  days = 30,
  more: { on?: string[]; inside?: string; deprecated?: true } = {},
) {
  const { on = KUBERNETES, inside = id, deprecated = false } = more;
  const spec = { compatibleKubernetesVersions: on, deprecated };
  const annotations = { [ANNOTATION_TALOS_VERSION]: inside };
  return aged(fakeResource(OfferedTalosVersion, id, spec, { annotations }), days);
}

const OFFERS = [
  talos("1.12.2"),
  talos("1.12.9", 8),
  talos("1.12.10", 2),
  talos("1.12.11", 30, { deprecated: true }),
  talos("1.12.12-rc.1"),
  talos("1.13.0"),
  talos("1.13.4"),
  talos("1.14.0"),
];

function plan(
  versions: string,
  annotations: Record<string, string> = FOLLOWS,
  facts: Partial<ReleaseFacts> = {},
) {
  const [talosVersion = "", kubernetesVersion = ""] = versions.split(" ");
  const cluster = fakeResource(Cluster, "c", { talosVersion, kubernetesVersion }, { annotations });
  const { spec, action } = planRelease(cluster, {
    talosOffers: OFFERS,
    kubernetesOffers: KUBERNETES.map((id) => aged(fakeResource(KubernetesVersion, id, {}), 30)),
    before: undefined,
    nowMs: NOW_MS,
    ...facts,
  });
  const status = create(ClusterReleaseStatusSpecSchema, spec);
  return { status, target: action && `${action.talosVersion} ${action.kubernetesVersion}` };
}

Deno.test("a cluster without a channel reports its available upgrades and stays unchanged", () => {
  const { status: { talos, kubernetes, outdated, state }, target } = plan("1.12.2 1.34.1", {});
  deepStrictEqual(
    [talos?.newestPatch, talos?.nextMinor, kubernetes?.newestPatch, kubernetes?.nextMinor],
    ["1.12.10", "1.13.4", "1.34.10", "1.35.1"],
  );
  deepStrictEqual([outdated, state, target], [true, State.OFF, undefined]);
  strictEqual(plan("1.14.0 1.36.0").status.state, State.UP_TO_DATE);
});

Deno.test("a channel takes the newest patch release whose delay has passed, Talos first", () => {
  strictEqual(plan("1.12.2 1.34.1").target, "1.12.9 1.34.1");
  strictEqual(plan("1.12.9 1.34.1").target, "1.12.9 1.34.10");
  strictEqual(
    plan("1.12.2 1.34.1", { ...FOLLOWS, [SETTINGS.releaseDelayMs.key]: "48h" }).target,
    "1.12.10 1.34.1",
  );
  strictEqual(plan("1.13.4-rc.1 1.36.0").target, "1.13.4 1.36.0");
  const { status, target } = plan("1.12.9 1.34.10");
  deepStrictEqual([status.state, target], [State.DELAYED, undefined]);
  deepStrictEqual(status.nextUpgradeTime, timestampFromMs(NOW_MS + 5 * DAY_MS));
});

Deno.test("a channel chooses only pairs of versions that the server offers", () => {
  const bundle = (on: string[]) => ({ talosOffers: [talos("1.12.9", 30, { on })] });
  strictEqual(plan("1.12.2 1.34.1", FOLLOWS, bundle(["1.34.2"])).target, "1.12.9 1.34.2");
  const { status, target } = plan("1.12.2 1.34.1", FOLLOWS, bundle(["1.35.0"]));
  deepStrictEqual([status.state, target], [State.WAITING, undefined]);
  strictEqual(plan("1.12.2 1.34.1", FOLLOWS, { talosOffers: [] }).status.outdated, false);
});

Deno.test("a channel stays within a distribution and the Talos minor version inside it", () => {
  const talosOffers = [
    talos("11.0", 30, { inside: "1.12.3" }),
    talos("11.0.1", 30, { inside: "1.12.6" }),
    talos("11.0.2", 30, { inside: "1.13.1" }),
    talos("1.12.2"),
  ];
  const { status, target } = plan("11.0 1.36.0", FOLLOWS, { talosOffers });
  deepStrictEqual([target, status.talos?.nextMinor], ["11.0.1 1.36.0", "11.0.2"]);
  const other = plan("1.12.2 1.36.0", FOLLOWS, { talosOffers }).status;
  deepStrictEqual([other.outdated, other.talos?.nextMinor], [false, ""]);
});

Deno.test("a cluster that git manages is reported as outdated and stays unchanged", () => {
  const managed = { ...FOLLOWS, [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" };
  const { status, target } = plan("1.12.2 1.34.1", managed);
  deepStrictEqual([status.outdated, status.state, target], [true, State.REPORT_ONLY, undefined]);
  match(status.reason, /^git source fleet manages/);
});

Deno.test("a template in git can leave patch releases to the channel, between its own upgrades", () => {
  const managed = {
    ...FOLLOWS,
    [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet",
    [SETTINGS.patchReleases.key]: "channel",
  };
  deepStrictEqual(plan("1.12.2 1.34.1", managed).target, "1.12.9 1.34.1");
  const { status, target } = plan("1.12.2 1.34.1", managed, { stagedUpgrade: "git.fleet.1" });
  deepStrictEqual([status.state, target], [State.WAITING, undefined]);
});

Deno.test("a release that was rolled back is skipped, with all older ones", () => {
  const now = { ...FOLLOWS, [SETTINGS.releaseDelayMs.key]: "0" };
  const follow = (...history: string[]) =>
    history.reduce(
      ({ status }, version) => plan(`${version} 1.34.10`, now, { before: status }),
      plan("1.12.2 1.34.10", now),
    );
  const { status, target } = follow("1.12.10", "1.12.2", "1.12.2");
  deepStrictEqual([status.state, status.talos?.skipped, target], [
    State.SKIPPED,
    "1.12.10",
    undefined,
  ]);
  strictEqual(follow("1.12.10", "1.12.9", "1.12.2").target, undefined);
  strictEqual(follow("1.12.10", "1.12.2", "1.13.4", "1.12.2").target, undefined);
  strictEqual(follow("1.12.9", "1.12.2").target, "1.12.10 1.34.10");
  strictEqual(follow("1.12.9", "1.12.2", "1.12.9").status.talos?.skipped, "");
});

Deno.test("a channel from before release discovery installs no discovered release until it is set again", () => {
  const offer = (discoveredKubernetesVersions: string[]) => {
    const { metadata, spec } = talos("1.12.2");
    return [{ metadata, spec: { ...spec, discoveredKubernetesVersions } }];
  };
  const before = create(ClusterReleaseStatusSpecSchema, { ignoresDiscovered: true });
  const marked = { before, talosOffers: offer(["1.34.10"]) };
  strictEqual(plan("1.12.2 1.34.1", FOLLOWS, marked).target, "1.12.2 1.34.2");
  const { status, target } = plan("1.12.2 1.34.2", FOLLOWS, marked);
  deepStrictEqual([target, status.state, status.ignoresDiscovered], [
    undefined,
    State.REPORT_ONLY,
    true,
  ]);
  match(status.reason, /"batuta ctl cluster set c --channel none"/);
  const off = plan("1.12.2 1.34.2", {}, marked).status;
  strictEqual(plan("1.12.2 1.34.2", FOLLOWS, { ...marked, before: off }).target, "1.12.2 1.34.10");
});
