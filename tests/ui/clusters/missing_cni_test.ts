// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { match, strictEqual } from "node:assert/strict";
import { listResources } from "../../../lib/cosi/typed.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { uiTest } from "../harness.ts";
import { region } from "./page_actions.ts";

const INSTALL = `cat > cni.yaml <<EOF
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: cilium, namespace: kube-system }
spec:
  selector: { matchLabels: { app: cilium } }
  template:
    metadata: { labels: { app: cilium } }
    spec: { hostNetwork: true, containers: [{ name: agent, image: cilium }] }
EOF
batuta ctl cluster set shop --cni cni.yaml --yes`;

uiTest("a missing CNI is named, with a next step that works", { machines: 2 }, async (ui) => {
  const creation = ui.shell(
    "batuta ctl cluster create shop --control-planes 1 --workers 1 --cni none --yes --timeout 3m",
  );
  try {
    await ui.until(
      "both machines lack a CNI",
      () =>
        listResources(ui.state, MachineDiagnosis).filter(({ spec }) => spec.code === "CNIMissing")
          .length === 2,
    );
    const summary = region(await ui.open("/ui/"), "Action required");
    await summary.getByRole("link", { name: /^2 machines no CNI/ }).waitFor();
    match((await ui.ctl("cluster", "status", "shop"))[1], /Remedy 1: +Install a CNI/);
    const [code, output] = await ui.shell(INSTALL);
    strictEqual(code, 0, output);
    await summary.getByText("No action required.").waitFor();
  } finally {
    await creation;
  }
  const [code, output] = await creation;
  strictEqual(code, 0, output);
  match(output, /is waiting: no CNI [^]* next step: Install a CNI .* --cni FILE/);
});
