package dbcopy

import (
	"context"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// fitPrivileges returns the keys that let the owner of a target write it without being a superuser. The tables that a copy creates get
// their triggers and foreign keys only in the cutover, so the sink need not write as a replica. Without that key, it stops before it runs a
// trigger that appears later.
func (c *Copy) fitPrivileges(ctx context.Context, d plan.Databases) (keys plan.Connectors, err error) {
	if c.Target == nil {
		return keys, nil
	}
	if may, err := c.Target.MayWriteAsReplica(ctx); may || err != nil {
		return keys, err
	}
	acting, err := c.Target.ActingTables(ctx)
	if err != nil {
		return keys, err
	}
	for _, t := range c.Selection.Of(d.Source) {
		if existing := d.Target.Find(d.TargetName(t)); existing != nil && acting[existing.Name] {
			return keys, nil
		}
	}
	return plan.Connectors{Sink: plan.Config{"write.as.replica": ""}}, nil
}

// checkPrivileges adjusts the connectors of a new copy to its users, and warns of what the cutover will need.
func (c *Copy) checkPrivileges(ctx context.Context, d plan.Databases, s Settings, p *Plan) error {
	if err := c.checkWritersVisible(ctx); err != nil {
		p.Warnings = append(p.Warnings, err.Error())
	}
	if p.Continues {
		return nil
	}
	keys, err := c.fitPrivileges(ctx, d)
	p.Connectors = p.Connectors.Overlay(keys, s.Overrides)
	return err
}
