package pods

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// createRoot creates a pod's root directory, with the contents of the image and the mounts. The
// directory belongs to root, so the container can write only to its volumes.
func (c *cluster) createRoot(p *pod, r release) {
	p.root = filepath.Join(c.dir, p.sandbox.name)
	shell(c.t, "mkdir "+p.root, "mount -t tmpfs -o mode=0755 tmpfs "+p.root)
	hosts := "127.0.0.1 localhost\n" + p.sandbox.addr.String() + " " + p.name + "." + c.dns.service + " " + p.name + "\n"
	c.writeFiles(p.root, files{"covey": "", "etc/hosts": hosts, "etc/resolv.conf": resolvConf}, 0o644)
	shell(c.t,
		"mkdir "+p.root+"/proc",
		"mount -t proc proc "+p.root+"/proc",
		"mount --bind "+r.binary+" "+p.root+"/covey",
	)
	for _, m := range p.container().Mounts {
		target := filepath.Join(p.root, m.Path)
		check(c.t, os.MkdirAll(target, 0o755))
		group := int(p.template.Spec.Security.FSGroup)
		i := slices.IndexFunc(p.template.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })
		if i < 0 {
			shell(c.t, "mount --bind "+c.claim(m.Name+"-"+p.name)+" "+target)
			check(c.t, applyFSGroup(target, group, 0o660))
			continue
		}
		switch v := p.template.Spec.Volumes[i]; {
		case v.Secret != nil:
			c.project(target, c.secrets[v.Secret.SecretName], v.Secret)
		case v.ConfigMap != nil:
			c.project(target, r.configMaps[v.ConfigMap.Name], v.ConfigMap)
		default:
			c.t.Fatalf("volume %s is neither a Secret nor a ConfigMap", v.Name)
		}
		check(c.t, applyFSGroup(target, group, 0o440))
	}
}

// claim returns the directory of a persistent volume, which it creates on first use. Volumes are in
// memory, so that other tests' writes to the disk cannot look like an outage.
func (c *cluster) claim(name string) string {
	dir := filepath.Join(c.dir, name)
	if _, err := os.Stat(dir); err != nil {
		shell(c.t, "mkdir "+dir, "mount -t tmpfs -o mode=0755,size="+c.volumeSize+" tmpfs "+dir)
	}
	return dir
}

// dataClaim returns the name of the claim that holds a pod's data directory.
func (c *cluster) dataClaim(p *pod) string {
	return c.release.set.Claims[0].Metadata.Name + "-" + p.name
}

// deleteClaim discards a volume. The next pod that claims it gets an empty one.
func (c *cluster) deleteClaim(name string) {
	dir := filepath.Join(c.dir, name)
	shell(c.t, "umount "+dir, "rmdir "+dir)
}

// project writes a Secret or a ConfigMap as the kubelet does: each file is a link into ..data.
func (c *cluster) project(dir string, data files, source *fileSource) {
	if data == nil {
		c.t.Fatalf("%s is mounted, but does not exist", cmp.Or(source.SecretName, source.Name))
	}
	selected := data
	if len(source.Items) > 0 {
		selected = make(files)
	}
	for _, item := range source.Items {
		content, ok := data[item.Key]
		if !ok {
			c.t.Fatalf("%s has no key %s", cmp.Or(source.SecretName, source.Name), item.Key)
		}
		selected[item.Path] = content
	}
	c.writeFiles(filepath.Join(dir, "..data"), selected, fs.FileMode(cmp.Or(source.DefaultMode, 0o644)))
	for name := range selected {
		check(c.t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
}

func (c *cluster) writeFiles(dir string, data files, mode fs.FileMode) {
	for name, content := range data {
		path := filepath.Join(dir, name)
		check(c.t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(c.t, os.WriteFile(path, []byte(content), mode))
	}
}

// applyFSGroup gives everything in a volume to the group and adds mask to its mode, as the kubelet
// does. Directories also become searchable and setgid.
func applyFSGroup(dir string, group int, mask fs.FileMode) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if err := os.Lchown(path, -1, group); err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		mode := info.Mode() | mask
		if entry.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		return os.Chmod(path, mode)
	})
}
