// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { seeds } from "../../lib/base/testing_seed.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { ANNOTATION_TALOS_VERSION } from "../labels.ts";
import { whyNoKubernetesOn, whyNoKubernetesStep } from "./compatibility.ts";
import { OfferedTalosVersion } from "./talos_version.ts";
import { findUpgradePath, targetFor, type Versions, whyNoUpgradePath } from "./upgrade_path.ts";

/** Keys are `VERSION` or `VERSION=TALOS INSIDE`. */
function offersOf(table: Readonly<Record<string, string>>) {
  return Object.entries(table).map(([key, kubernetes]) => {
    const [id = "", talos = id] = key.split("=");
    const spec = { compatibleKubernetesVersions: kubernetes.split(" ") };
    const annotations: Metadata["annotations"] = { [ANNOTATION_TALOS_VERSION]: talos };
    const metadata = { id, annotations } as Metadata;
    return { metadata, spec: create(OfferedTalosVersion.schema, spec) };
  });
}

function pair(text: string): Versions {
  const [talosVersion = "", kubernetesVersion = ""] = text.split("/");
  return { talosVersion, kubernetesVersion };
}

function pathOf(table: Readonly<Record<string, string>>, start: string, wanted: string): string {
  const [offers, from] = [offersOf(table), pair(start)];
  const to = targetFor(offers, from, pair(wanted));
  return findUpgradePath(offers, from, to)
    ?.map((step) => `${step.talosVersion}/${step.kubernetesVersion}`).join(" ") ??
    whyNoUpgradePath(offers, from, to);
}

const OFFERS = {
  "1.12.11": "1.30.1 1.31.2 1.31.10",
  "1.13.9": "1.31.2 1.31.10 1.32.0",
  "1.13.10": "1.31.2 1.31.10 1.32.0",
  "1.13.11-rc.1": "1.31.10 1.32.0",
  "1.14.0": "1.32.0 1.33.0",
};

Deno.test("Talos and Kubernetes take turns, through the newest release of each minor version", () => {
  strictEqual(
    pathOf(OFFERS, "1.12.11/1.30.1", "1.14.0/1.33.0"),
    "1.12.11/1.31.10 1.13.10/1.31.10 1.13.10/1.32.0 1.14.0/1.32.0 1.14.0/1.33.0",
  );
});

Deno.test("both versions change in one step if the cluster's versions are no longer offered", () => {
  strictEqual(pathOf(OFFERS, "1.12.3/1.31.0", "1.13.9/1.32.0"), "1.13.9/1.31.10 1.13.9/1.32.0");
  strictEqual(pathOf(OFFERS, "1.12.3/1.30.0", "1.13.9/1.31.2"), "1.12.11/1.31.2 1.13.9/1.31.2");
});

Deno.test("an empty or older version stays, and a release follows its pre-release", () => {
  strictEqual(pathOf(OFFERS, "1.13.9/1.31.2", "1.13.10/"), "1.13.10/1.31.2");
  strictEqual(pathOf(OFFERS, "1.13.10/1.31.2", "1.13.9/1.32.0"), "1.13.10/1.32.0");
  strictEqual(pathOf(OFFERS, "1.14.0/1.33.0", "1.13.9/1.32.0"), "");
  strictEqual(pathOf(OFFERS, "1.14.0-rc.1/1.33.0", "1.14.0/"), "1.14.0/1.33.0");
});

Deno.test("releases with their own numbers are ordered by the Talos inside", () => {
  const table = {
    "31.0=1.12.1": "1.34.1",
    "31.1=1.13.2": "1.34.1",
    "1.13.9": "1.34.1",
    "32.0=1.14.0": "1.34.1",
  };
  strictEqual(pathOf(table, "31.0/1.34.1", "32.0/"), "31.1/1.34.1 32.0/1.34.1");
  match(pathOf(table, "30.0/1.34.1", "32.0/"), /inside 30\.0 is unknown/);
});

Deno.test("a missing path is explained", () => {
  match(
    pathOf(OFFERS, "1.12.11/1.31.2", "1.14.0/"),
    /offered with Kubernetes 1.32.0, 1.33.0, not 1.31.2/,
  );
  match(pathOf(OFFERS, "1.10.0/1.28.0", "1.14.0/1.33.0"), /through Talos 1.11, Kubernetes 1.29,/);
  match(pathOf(OFFERS, "1.12.3/1.30.1", "/1.31.2"), /Talos 1.12.3 is no longer offered/);
});

Deno.test("every step of a path is legal, whichever versions are offered", () => {
  for (const seed of seeds(20)) {
    const random = seededRandom(seed);
    const kubernetes = [28, 29, 30, 31, 32, 33, 34].flatMap((
      minor,
    ) => [`1.${minor}.0`, `1.${minor}.1`]);
    const table = Object.fromEntries(
      [10, 11, 12, 13, 14].flatMap((minor) => [`1.${minor}.0`, `1.${minor}.1`]).map((talos) => [
        talos,
        kubernetes.filter((each) =>
          !whyNoKubernetesOn(talos, each) &&
          (talos.endsWith("0") && each.endsWith("0") || random() < 0.4)
        ).join(" "),
      ]),
    );
    let at = pair("1.10.0/1.28.1");
    for (const step of findUpgradePath(offersOf(table), at, pair("1.14.0/1.34.0")) ?? []) {
      const { talosVersion, kubernetesVersion } = step;
      ok(table[talosVersion]?.includes(kubernetesVersion), `seed ${seed}`);
      ok([0, 1].includes(talosMinor(talosVersion) - talosMinor(at.talosVersion)), `seed ${seed}`);
      strictEqual(whyNoKubernetesStep(at.kubernetesVersion, kubernetesVersion), undefined);
      strictEqual(whyNoKubernetesOn(talosVersion, at.kubernetesVersion), undefined);
      at = step;
    }
    deepStrictEqual(at, pair("1.14.0/1.34.0"), `seed ${seed}`);
  }
});
