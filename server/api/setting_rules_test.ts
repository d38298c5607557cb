// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the rules of the version contract, of os:admin for pods, and of the image settings.

import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ANNOTATION_RESTORE_FROM } from "../../resources/labels.ts";
import { annotationField } from "../../resources/rules.ts";
import { type Case, IMPORTING, of, testRules, VERSIONS, WORKER } from "./testing_rules.ts";

function setting(id: string, name: keyof typeof SETTINGS, value: string, isValid: boolean): Case {
  const { key } = SETTINGS[name];
  const change = {
    id,
    annotations: { [key]: value },
    refused: isValid ? [] : [annotationField(key)],
  };
  return id === "a-workers"
    ? of({ ...change, type: MachineSet, verb: "update", labels: WORKER })
    : of({ ...change, type: Cluster, verb: id === "new" ? "create" : "update", spec: VERSIONS });
}

function podAdminOfImport(id: string, value: string, isValid: boolean, more = {}): Case {
  const one = setting(id, "podAdmin", value, isValid);
  return { ...one, annotations: { ...IMPORTING, ...one.annotations, ...more } };
}

testRules([
  setting("new", "contract", "v1.11", true),
  setting("new", "contract", "v1.13", false),
  setting("new", "contract", "1.12.3", false),
  setting("raised", "contract", "v1.10", true),
  setting("raised", "contract", "v1.9", false),
  setting("behind", "contract", "v1.11", true),
  setting("behind", "contract", "v1.12", false),
  of({
    type: Cluster,
    verb: "update",
    id: "raised",
    spec: { ...VERSIONS, talosVersion: "1.11.5" },
    refused: ["spec.talosVersion"],
  }),
  setting("new", "podAdmin", "keep", false),
  setting("a", "podAdmin", "keep", false),
  setting("a", "podAdmin", "remove", true),
  podAdminOfImport("new", "keep", true),
  podAdminOfImport("new", "keep", false, { [ANNOTATION_RESTORE_FROM]: "deleted" }),
  podAdminOfImport("keeping", "keep", true),
  podAdminOfImport("keeping", "remove", true),
  podAdminOfImport("importing", "keep", false),
  podAdminOfImport("removing", "keep", false),
  setting("a-workers", "overlay", "options:\r\n  configTxt: a=1\r\n", true),
  setting("a-workers", "overlay", "rpi_generic", false),
  setting("a-workers", "overlay", "name: rpi_generic", false),
  setting("a-workers", "overlay", "{", false),
  setting("a-workers", "kernelArgs", "quiet\nconsole=ttyS0", true),
  setting("a-workers", "kernelArgs", "siderolink.api=https://other", false),
  setting("a-workers", "installerImage", "r.example:5000/pi", true),
  setting("a-workers", "installerImage", "r.example/pi:latest", false),
]);
