// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromDate } from "@bufbuild/protobuf/wkt";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { findCronProblem } from "../../lib/lang/cron.ts";
import {
  ClusterMaintenanceSpecSchema as Schema,
  RolloutHoldStatusSpecSchema,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { findHold, type HeldAction, listHolds } from "./hold.ts";
import { printTime } from "./pause.ts";
import { deepStrictEqual } from "node:assert/strict";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_MACHINE_LOCKED } from "../labels.ts";
import { lockNoteOf } from "./skips.ts";

const at = (time: string) => timestampFromDate(new Date(time));
const SATURDAY = { cron: " 0  23 * * SAT ", duration: "4h", timeZone: "europe/berlin" };
const windows = [SATURDAY];
const NIGHT = { windows: [{ ...SATURDAY, cron: "30 2 * * *", duration: "10m" }] };

const CASES: readonly [string, MessageInitShape<typeof Schema>, string, string][] = [
  ["without windows", {}, "2026-01-03T12:00Z", "open"],
  ["just before", { windows }, "2026-01-03T21:59:59.999Z", "window 2026-01-03T22:00:00Z"],
  ["at the start", { windows }, "2026-01-03T22:00Z", "open"],
  ["past midnight", { windows }, "2026-01-04T01:59:59.999Z", "open"],
  ["at the end", { windows }, "2026-01-04T02:00Z", "window 2026-01-10T22:00:00Z"],
  ["in a window of days", { windows: [{ ...SATURDAY, duration: "2D" }] }, "2026-01-05", "open"],
  ["in summer", { windows }, "2026-07-04T12:00Z", "window 2026-07-04T21:00:00Z"],
  ["before the hour that DST skips", NIGHT, "2026-03-29T00:00Z", "window 2026-03-29T01:00:00Z"],
  ["in the hour that DST skips", NIGHT, "2026-03-29T01:05Z", "open"],
  ["in the hour that DST repeats", NIGHT, "2026-10-25T00:35Z", "open"],
  ["in the second pass of that hour", NIGHT, "2026-10-25T01:20Z", "window 2026-10-26T01:30:00Z"],
  [
    "with two windows",
    { windows: [SATURDAY, { cron: "@daily", duration: "1h" }] },
    "2026-01-05T12:00Z",
    "window 2026-01-06T00:00:00Z",
  ],
  ["in a one-time window", { windows, openUntil: at("2026-01-06") }, "2026-01-05", "open"],
  ["during a pause", { pause: {}, openUntil: at("2026-01-06") }, "2026-01-05", "pause"],
  ["after a pause", { pause: { until: at("2026-01-05") } }, "2026-01-05", "open"],
  [
    "during a pause that outlasts a window",
    { windows, pause: { until: at("2026-01-05") } },
    "2026-01-03T23:00Z",
    "pause 2026-01-10T22:00:00Z",
  ],
];

for (const [name, spec, now, expected] of CASES) {
  Deno.test(`findHold() is correct ${name}`, () => {
    const hold = findHold({ maintenance: create(Schema, spec) }, "request", {
      nowMs: Date.parse(now),
    });
    const until = hold?.untilMs === undefined ? "" : ` ${printTime(hold.untilMs)}`;
    assert.equal(`${hold?.kind ?? "open"}${until}`, expected);
    assert.ok(hold === undefined || hold.retryAfterMs > 0);
  });
}

Deno.test("a jump of the clock ends no pause and opens no window, and closes none that is open at both times", () => {
  const holdAt = (spec: MessageInitShape<typeof Schema>, now: string, jumpHours: number) =>
    findHold({ maintenance: create(Schema, spec), clockJumpMs: jumpHours * 3_600_000 }, "request", {
      nowMs: Date.parse(now),
    })?.kind ?? "open";
  const pause = { until: at("2026-01-05T12:00Z") };
  deepStrictEqual([3, 1, 0, -3].map((hours) => holdAt({ pause }, "2026-01-05T13:00Z", hours)), [
    "pause",
    "open",
    "open",
    "open",
  ]);
  deepStrictEqual([3, 1, -1, -3].map((hours) => holdAt({ windows }, "2026-01-04T00:00Z", hours)), [
    "window",
    "open",
    "open",
    "window",
  ]);
  assert.equal(holdAt({}, "2026-01-04T00:00Z", 3), "open");
});

Deno.test("a revert in git holds only the version that it takes back", () => {
  const revert = { source: "fleet", talos: "", kubernetes: "1.35.0", patches: [], hasImage: false };
  const changes = [
    { kind: "kubernetes", version: "1.35.0" },
    { kind: "kubernetes", version: "1.34.1" },
    { kind: "talos", version: "1.15.0" },
    { kind: "patch", id: "a" },
  ] as const;
  deepStrictEqual(
    changes.map((change) => findHold({ revert }, "start", { nowMs: 0, change })?.kind),
    ["gitRevert", undefined, undefined, undefined],
  );
});

Deno.test("a revert in git holds its patches and its image, but not the undo of a failure", () => {
  const revert = { source: "fleet", talos: "", kubernetes: "", patches: ["a"], hasImage: true };
  const changes = [
    { kind: "patch", id: "a" },
    { kind: "patch", id: "b" },
    { kind: "image" },
    { kind: "talos", version: "1.15.0", hasNewSchematic: true },
    { kind: "talos", version: "1.15.0" },
  ] as const;
  deepStrictEqual(
    changes.map((change) => findHold({ revert }, "includeChange", { change })?.kind),
    ["gitRevert", undefined, "gitRevert", "gitRevert", undefined],
  );
  const rollouts = create(RolloutHoldStatusSpecSchema, {
    exemptions: [{ machine: "broken", operation: "config", patch: "a", isUndo: true }],
  });
  deepStrictEqual(
    ["broken", "other"].map((machine) =>
      findHold({ revert, rollouts }, "includeChange", { machine, change: changes[0] })?.kind
    ),
    [undefined, "gitRevert"],
  );
});

Deno.test("findCronProblem() describes each invalid cron expression", () => {
  for (const sound of ["0 2 * * 7", "*/15 1-4 * jan-mar mon,fri", "0 0 29 2 *", "0 2 * * sat#1"]) {
    assert.equal(findCronProblem(sound), undefined, sound);
  }
  assert.match(findCronProblem("0 0 2 * * *") ?? "", /five fields/);
  assert.match(findCronProblem("2026-01-01T02:00") ?? "", /five fields/);
  assert.match(findCronProblem("0 25 * * *") ?? "", /invalid hour, "25"; use 0 to 23/);
  assert.match(findCronProblem("0 0 30 2 *") ?? "", /no date/);
  assert.match(findCronProblem("@reboot") ?? "", /not a valid cron expression/);
});

Deno.test("each action waits only for its own holds", () => {
  const maintenance = create(Schema, {
    pause: { except: ["canary"] },
    windows: [{ cron: "0 2 1 6 *", duration: "1h" }],
  });
  const kindsOf = (action: HeldAction, subject: object = {}) =>
    listHolds({ maintenance, isRestoringEtcd: true }, action, { nowMs: 0, ...subject }).map((
      { kind },
    ) => kind).join(" ");
  deepStrictEqual(kindsOf("start"), "pause window");
  deepStrictEqual(kindsOf("start", { machine: "canary" }), "window");
  deepStrictEqual(kindsOf("continue"), "pause");
  deepStrictEqual(kindsOf("undo", { machine: "canary" }), "");
  deepStrictEqual(kindsOf("repair", { machine: "canary" }), "pause etcdRestore window");
  deepStrictEqual(kindsOf("disrupt", { overrides: { now: true } }), "etcdRestore");
});

Deno.test("a lock names its author and reason, but not a value that another tool has written", () => {
  const messagesOf = (value: string) => {
    const annotations = { [ANNOTATION_CLUSTER_LOCKED]: value, [ANNOTATION_MACHINE_LOCKED]: value };
    const metadata = { annotations } as unknown as Metadata;
    return listHolds({ cluster: metadata }, "modify", { node: metadata })
      .map(({ blocker }) => blocker.message);
  };
  deepStrictEqual(messagesOf(lockNoteOf("ann", "audit")), [
    "the cluster is locked by ann: audit",
    "the machine is locked by ann: audit",
  ]);
  deepStrictEqual(messagesOf("true"), ["the cluster is locked", "the machine is locked"]);
});
