// SPDX-License-Identifier: AGPL-3.0-or-later

package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/omni/client/api/omni/specs"
	"github.com/siderolabs/omni/client/pkg/client"
	omniclient "github.com/siderolabs/omni/client/pkg/client/omni"
	"github.com/siderolabs/omni/client/pkg/omni/resources/infra"
	"github.com/siderolabs/omni/client/pkg/omni/resources/omni"
)

// board is what the static provider remembers of a machine.
type board struct {
	// wipedFor is what was asked for at the last wipe.
	wipedFor *specs.InfraMachineSpec
	rebootID string
}

func runStatic(ctx context.Context) error {
	options := append(account(), client.WithOmniClientOptions(omniclient.WithProviderID(providerID)))
	st := must(client.New(os.Getenv("OMNI_ENDPOINT"), options...)).Omni().State()
	own := infra.NewProviderStatus(providerID)
	own.Metadata().Labels().Set(omni.LabelIsStaticInfraProvider, "")
	check(st.Create(ctx, own))

	boards := map[string]*board{}

	for range time.Tick(300 * time.Millisecond) {
		machines := must(safe.StateListAll[*infra.Machine](ctx, st))

		for machine := range machines.All() {
			id := machine.Metadata().ID()
			if boards[id] == nil {
				boards[id] = &board{}
			}

			if err := boards[id].tend(ctx, st, machine); err != nil {
				log.Print(err)
			}
		}
	}

	return nil
}

func (b *board) tend(ctx context.Context, st state.State, machine *infra.Machine) error {
	id, wanted, finalizer := machine.Metadata().ID(), machine.TypedSpec().Value, providerID+".Boards"
	status := infra.NewMachineStatus(id)

	if machine.Metadata().Phase() == resource.PhaseTearingDown {
		if err := st.Destroy(ctx, status.Metadata()); err != nil && !state.IsNotFoundError(err) {
			return err
		}

		return st.RemoveFinalizer(ctx, machine.Metadata(), finalizer)
	}

	if err := st.AddFinalizer(ctx, machine.Metadata(), finalizer); err != nil {
		return err
	}

	if wanted.AcceptanceStatus != specs.InfraMachineConfigSpec_ACCEPTED || wanted.Cordoned {
		return nil
	}

	bmc, err := safe.StateGetByID[*infra.BMCConfig](ctx, st, id)
	if err != nil {
		return err
	}

	report, err := b.drive(id, wanted, bmc.TypedSpec().Value.Config.Ipmi)
	if err != nil {
		return err
	}

	return safe.StateModify(ctx, st, status, func(s *infra.MachineStatus) error {
		s.Metadata().Labels().Set("rack", "7")
		s.TypedSpec().Value = report

		return nil
	})
}

// drive takes one step towards what is wanted, and reports what it found before that.
func (b *board) drive(id string, wanted *specs.InfraMachineSpec, bmc *specs.InfraMachineBMCConfigSpec_IPMI) (*specs.InfraMachineStatusSpec, error) {
	power := func(verb string) ([]byte, error) {
		return exec.Command("ipmitool", "-I", "lanplus", "-C", "3", "-H", bmc.Address, "-p", fmt.Sprint(bmc.Port),
			"-U", bmc.Username, "-P", bmc.Password, "chassis", "power", verb).CombinedOutput()
	}

	said, err := power("status")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", said, err)
	}

	isOn := strings.Contains(string(said), "is on")
	isClean := b.wipedFor != nil && b.wipedFor.WipeId == wanted.WipeId
	isTaken := wanted.ClusterTalosVersion != ""
	needsPower := !isClean || wanted.PowerOffRequestId == "" &&
		(isTaken || wanted.PreferredPowerState == specs.InfraMachineSpec_POWER_STATE_ON)
	report := &specs.InfraMachineStatusSpec{
		PowerState:           specs.InfraMachineStatusSpec_POWER_STATE_OFF,
		ReadyToUse:           isClean,
		Installed:            wanted.InstallEventId > b.wipedFor.GetInstallEventId(),
		WipedNodeUniqueToken: b.wipedFor.GetNodeUniqueToken(),
		LastPowerOffId:       wanted.PowerOffRequestId,
		LastRebootId:         b.rebootID,
	}
	image := "agent"

	if isOn {
		report.PowerState = specs.InfraMachineStatusSpec_POWER_STATE_ON
	}

	if isClean && isTaken {
		image = wanted.ClusterTalosVersion
	}

	running := must(ask("netboot", id, image))

	switch {
	case !isOn && needsPower:
		_, err = power("on")
	case !isOn || running == "":
	case running != image || b.rebootID != wanted.RequestedRebootId || !needsPower && !isTaken:
		b.rebootID = wanted.RequestedRebootId
		_, err = power("off")
	case !isClean:
		if _, err = ask("wipe", id, ""); err == nil {
			b.wipedFor = wanted
		}
	}

	return report, err
}
