// What the page for a letter does beyond HTML: it saves what is typed, takes files that are dropped
// or pasted, and completes addresses. The page works without this file.
"use strict";
(() => {
	const letter = document.querySelector(".letter");
	if (!letter) return;
	const $ = (s) => letter.querySelector(s), all = (s) => [...letter.querySelectorAll(s)];
	const make = (tag, props, ...content) => {
		const e = Object.assign(document.createElement(tag), props);
		e.append(...content);
		return e;
	};
	const {id, text, subject, file} = letter.elements, quoted = new Set(new FormData(letter).get("text").split(/\r?\n/)); // as the editor writes it

	// Saving. The text alone goes, a moment after the last key, and at least every ten seconds.
	const state = $(".state"), pause = 1500, longest = 10000, rest = 30000, again = 10000;
	const had = new Set([...letter.elements.had.value.split("\n").filter(Boolean), ...all("[name=keep]").map((k) => k.value)]); // files that this page has shown, or the one before it
	const content = () => {
		const d = new FormData(letter);
		for (const name of ["file", "typed", "known", "window", "had"]) d.delete(name);
		for (const name of had) d.append("had", name);
		return d;
	};
	const sum = (d) => JSON.stringify([...d].filter(([name]) => name !== "id" && name !== "draft"));
	// next numbers what is sent in the order in which it was typed: the clocks of servers may differ.
	const first = Number(letter.dataset.typed), opened = Date.now();
	let last = first;
	const next = () => last = Math.max(last + 1, first + Date.now() - opened);
	// Other windows may have the same letter. The server is told which one this is, and what it knows of.
	const self = [...crypto.getRandomValues(new Uint8Array(16))].map((b) => b.toString(16).padStart(2, "0")).join("");
	const {known, window: page} = letter.elements; // a letter that live.js brings back goes on as the window that it was typed in
	const stamp = (set) => {
		const typed = next();
		set("typed", typed);
		set("known", known.value);
		set("window", page.value ||= self);
		return typed;
	};
	let saved = "unsaved" in letter.dataset ? "" : sum(content());
	let saving = null, timer = 0, since = 0, resting = 0;
	let stored = false; // the server has something of it
	let failed = "unsaved" in letter.dataset; // to save did not work the last time
	let left = false; // it was sent, saved or discarded by a button

	const say = (what, bad) => {
		bad ? state.setAttribute("role", "alert") : state.removeAttribute("role"); // what goes well is not read out
		state.classList.toggle("bad", Boolean(bad));
		state.textContent = what;
	};
	// here makes the letter what is shown when the page is loaded again.
	const here = () => {
		if (!stored && !left) history.replaceState(null, "", "/write?" + new URLSearchParams({letter: id.value, next: letter.elements.next.value}));
		stored = true;
	};
	// reason returns what an answer says of a failure; 0 is the status of none.
	const reason = (status, body) => {
		try { return JSON.parse(body).error; } catch {}
		if (status === 0) return "The server cannot be reached.";
		return status === 403 ? "You are not logged in any more. Log in in another tab." : "The server cannot do that at the moment.";
	};
	const post = async (path, body, more) => {
		if (stranger()) throw new Error("Another user is logged in in this browser now.");
		let r, answer = "";
		try {
			r = await fetch(path, {method: "POST", body, ...more});
			if (!r.ok) answer = await r.text();
		} catch {}
		if (!r?.ok) throw Object.assign(new Error(reason(r?.status ?? 0, answer)), {status: r?.status ?? 0});
		return r;
	};
	// took notes what the server has now. It gives the letter another id if another window has changed the one that it was.
	let own = "";
	const took = (typed, as) => {
		known.value = typed;
		if (as) {
			id.value = as;
			letter.elements.draft.value = "";
			own = " as a draft of its own: the other one was changed in another window";
			stored = false;
		}
		here();
		say("Saved " + new Date().toLocaleTimeString("en-GB", {hour: "2-digit", minute: "2-digit"}) + own);
		if (as) state.setAttribute("role", "alert");
	};
	const brief = (all) => new Blob([all]).size < 50000; // browsers send so much when a page is left
	// save resolves to an error, or to nothing if all is saved that was there.
	const save = () => {
		clearTimeout(timer);
		if (saving) return saving;
		const d = content(), all = sum(d);
		since = 0;
		if (all === saved) return Promise.resolve();
		const typed = stamp((name, value) => d.set(name, value));
		saving = post("/keep", d, {keepalive: document.hidden && brief(all)}).then((r) => {
			saved = all;
			failed = false;
			took(typed, r.headers.get("Covey-Letter"));
			clearTimeout(resting);
			if (!left) resting = setTimeout(settle, rest);
		}, (e) => {
			failed = true;
			say("Not saved: " + e.message, true);
			clearTimeout(timer);
			timer = setTimeout(save, again);
			return e;
		}).finally(() => { saving = null; });
		return saving;
	};
	// settle has the server make a draft of it, for mail programs to find.
	const settle = () => {
		clearTimeout(resting);
		if (!stored || left) return;
		post("/settle", new URLSearchParams({id: id.value}), {keepalive: true}).catch((e) => {
			if (e.status && !saving) say("Saved, but not among the drafts: " + e.message, true);
		});
	};
	const changed = () => {
		const at = new URL(location);
		if (at.pathname === "/write" && at.searchParams.get("letter") !== id.value && !at.searchParams.has("draft")) { // for who leaves before it is saved, and comes back
			at.searchParams.set("letter", id.value);
			history.replaceState(null, "", at);
		}
		clearTimeout(timer);
		clearTimeout(resting);
		since ||= Date.now();
		timer = setTimeout(save, Math.max(0, Math.min(pause, since + longest - Date.now())));
	};
	letter.addEventListener("input", changed);
	letter.addEventListener("change", changed);
	document.addEventListener("visibilitychange", () => { if (document.hidden && !left) save().then(settle); });
	addEventListener("pagehide", () => { if (stored && !left) navigator.sendBeacon("/settle", new URLSearchParams({id: id.value})); });
	addEventListener("beforeunload", (e) => {
		const all = sum(content());
		if (!left && (loading || all !== saved && (saving || failed || !brief(all)))) e.preventDefault(); // else it is saved on the way
	});
	addEventListener("pageshow", (e) => { if (e.persisted && left) location.reload(); }); // back from the page behind Send

	// The way back saves first; if that does not work, the browser asks.
	$(".back").addEventListener("click", async (e) => {
		if (loading || e.ctrlKey || e.metaKey || e.shiftKey || sum(content()) === saved) return;
		e.preventDefault();
		const to = e.currentTarget.href;
		await saving;
		await save();
		location = to;
	});

	// Files are stored when they are chosen, one upload after the other.
	const files = $(".files"), total = $(".total"), most = Number(letter.dataset.most), limit = total.textContent;
	let loading = null, missing = []; // files that did not arrive
	const size = (n) => n < 1000 ? n + " B" : n < 1e6 ? Math.round(n / 1000) + " KB" : (n / 1e6).toFixed(1) + " MB";
	const attached = () => [...files.children].reduce((n, li) => n + Number(li.dataset.size), 0);
	const count = () => {
		total.textContent = files.children.length ? `${size(attached())}, ${limit}` : limit;
		total.classList.remove("bad");
	};
	const complain = (what) => {
		total.textContent = what;
		total.classList.add("bad");
	};
	const removable = (li, name, then) => {
		const off = make("button", {type: "button", className: "off", title: "Remove", textContent: "×"});
		off.setAttribute("aria-label", "Remove " + name);
		off.addEventListener("click", () => {
			li.remove();
			count();
			then?.();
			changed();
			file.focus();
		});
		li.append(off);
	};
	const show = (name, bytes) => {
		const keep = make("input", {type: "checkbox", name: "keep", value: name, checked: true});
		const li = make("li", {}, make("label", {}, keep, make("span", {textContent: name}), make("small", {textContent: size(bytes)})));
		had.add(name);
		li.dataset.size = bytes;
		files.append(li);
		removable(li, name);
	};
	const upload = (some) => new Promise((done) => {
		const names = some.map((f) => f.name).join(", "), bar = make("progress", {max: 1, value: 0});
		bar.setAttribute("aria-label", "Upload of " + names);
		const li = make("li", {className: "coming"}, make("span", {textContent: names}), bar), r = new XMLHttpRequest();
		let unwanted = false;
		li.dataset.size = some.reduce((n, f) => n + f.size, 0);
		files.append(li);
		removable(li, names, () => {
			unwanted = true;
			r.abort();
		});
		count();
		const d = content(), kept = d.getAll("keep"), before = sum(d);
		let typed = stamp((name, value) => d.set(name, value));
		if (before === saved && Number(known.value)) d.set("typed", typed = Number(known.value)); // only files are new, which no text of another window need make way for
		for (const f of some) d.append("file", f);
		r.upload.addEventListener("progress", (e) => { bar.value = e.loaded / e.total; });
		r.addEventListener("loadend", () => {
			li.remove();
			if (r.status === 200) {
				const same = sum(content()) === before, still = all("[name=keep]").map((k) => k.value);
				const gone = kept.filter((name) => !still.includes(name)); // taken off meanwhile
				files.replaceChildren();
				for (const f of JSON.parse(r.response)) if (!gone.includes(f.Name)) show(f.Name, f.Size);
				took(typed, r.getResponseHeader("Covey-Letter"));
				same ? saved = sum(content()) : changed();
			}
			count();
			missing = missing.filter((f) => !some.some((s) => s.name === f));
			if (r.status !== 200 && !unwanted) {
				missing.push(...some.map((f) => f.name));
				complain(`${names} is not attached: ${reason(r.status, r.response)} Choose it again.`);
			}
			done();
		});
		r.open("POST", "/attach");
		r.send(d);
	});
	const take = async (list) => {
		if (stranger()) return complain("Not attached: another user is logged in in this browser now.");
		const some = [...list], more = some.reduce((n, f) => n + f.size, 0);
		if (!some.length) return;
		if (attached() + more > most) return complain(`Too much: ${size(attached() + more)} with ${some.map((f) => f.name).join(", ")}, ${limit}. Nothing was uploaded.`);
		const before = loading, mine = (async () => {
			await before;
			await upload(some);
			if (loading === mine) loading = null;
		})();
		loading = mine;
	};
	for (const li of files.children) removable(li, li.querySelector("input").value);
	count();
	letter.classList.add("live");
	file.addEventListener("change", (e) => {
		e.stopPropagation();
		take(file.files);
		file.value = "";
	});
	const holds = (e) => e.dataTransfer?.types.includes("Files");
	addEventListener("dragover", (e) => {
		if (!holds(e)) return;
		e.preventDefault();
		letter.classList.add("over");
	});
	addEventListener("dragleave", (e) => { if (!e.relatedTarget) letter.classList.remove("over"); });
	addEventListener("drop", (e) => {
		if (!holds(e)) return;
		e.preventDefault();
		letter.classList.remove("over");
		const folder = [...e.dataTransfer.items].some((i) => i.webkitGetAsEntry?.()?.isDirectory);
		folder ? complain("A folder cannot be attached. Make an archive of it.") : take(e.dataTransfer.files);
	});
	letter.addEventListener("paste", (e) => {
		if (!e.clipboardData.files.length || e.clipboardData.types.includes("text/plain")) return;
		e.preventDefault();
		take(e.clipboardData.files);
	});

	// Words that speak of an attachment, in the languages of many who write here.
	const attachment = new RegExp("(?<!\\p{L})(" + [
		"attach(ed|ments?|ing)?", "enclosed", "anbei", "im anhang", "(in der|als) anlagen?", "angeh[äa]ngt", "beigef[üu]gt", "ci-joints?", "ci-jointes?", "pi[èe]ces? jointes?", "adjunt[oa]s?",
		"in allegato", "allegat[oi]", "em anexo", "anexos?", "bijlagen?", "bijgevoegd", "bifogad", "bifogar", "vedlagt", "vedhæftet", "liitteenä", "w załączniku", "v příloze",
		"во вложении", "у вкладенні",
	].join("|") + ")(?!\\p{L})", "iu");

	// The buttons. What is under way comes first; if the server cannot be reached, live.js has the page stay.
	let ready = false;
	letter.addEventListener("submit", async (e) => {
		const button = e.submitter, does = button?.getAttribute("formaction"), discards = does === "/discard";
		if (!does) return e.preventDefault(); // the Enter key in a field
		if (!ready && (saving || (!discards && (loading || sum(content()) !== saved)))) {
			e.preventDefault();
			if (loading && !discards) say("Waiting for the files …");
			while (loading && !discards) await loading;
			await saving;
			if (!discards) await save();
			ready = true;
			letter.requestSubmit(button);
			return;
		}
		ready = false;
		const theirs = new Set(all(".rich:not([hidden]) blockquote").flatMap((q) => q.innerText.split("\n"))); // there quotes have no marks
		const fresh = [...text.value.split("\n").filter((l) => !l.startsWith(">") && !quoted.has(l) && !theirs.has(l)), subject.value].join("\n");
		if (/^\/(send|later)$/.test(does) && !files.children.length && attachment.test(fresh) &&
			!confirm("You write of an attachment, and there is none. Send it all the same?")) {
			e.preventDefault();
			return;
		}
		if (/^\/(send|later)$/.test(does) && missing.length && !confirm(`${missing.join(", ")} is not attached. Send it all the same?`)) {
			e.preventDefault();
			return;
		}
		left = true;
		const at = new URL(location);
		if (at.searchParams.has("draft")) at.searchParams.set("letter", id.value), history.replaceState(null, "", at); // for who comes back once it was sent
		stamp((name, value) => { letter.elements[name].value = value; });
		letter.elements.had.value = [...had].join("\n");
		clearTimeout(timer);
		clearTimeout(resting);
	});
	letter.addEventListener("stays", () => {
		left = false;
		changed();
	});
	letter.addEventListener("keydown", (e) => {
		if (e.key !== "Enter" || !e.ctrlKey && !e.metaKey) return;
		e.preventDefault();
		$("[formaction='/send']").click();
	});
	text.setSelectionRange(0, 0);

	// Cc and Bcc are between To and Subject. Who goes on typing there means the subject.
	const more = $(".more");
	more.firstElementChild.addEventListener("keydown", (e) => { if (e.key.length === 1 && e.key !== " " && !e.ctrlKey && !e.metaKey && !e.altKey) subject.focus(); });
	more.firstElementChild.addEventListener("click", () => setTimeout(() => { if (more.open) letter.elements.cc.focus(); }));

	// From: another address than those that are offered.
	const from = letter.elements.from, other = make("option", {value: "", textContent: "Another address …"});
	from.append(other);
	from.addEventListener("change", () => {
		if (from.value) return;
		const field = make("input", {name: "from", value: from.options[0].value, autocomplete: "off", spellcheck: false});
		from.replaceWith(field);
		field.focus();
		field.select();
	});

	// Addresses are completed from those the server suggests, which are asked for once.
	let people = null;
	const folded = (s) => s.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();
	const suggestions = () => people ??= fetch("/people").then((r) => r.ok ? r.json() : []).catch(() => [])
		.then((list) => list.map((text) => ({text, key: ` ${folded(text)} ${folded(text).replace(/[<>"@._-]+/g, " ")}`})));
	// part returns where the address begins in which the cursor is.
	const part = (s, end) => {
		let quote = false, from = 0;
		for (let i = 0; i < end; i++) {
			if (s[i] === '"') quote = !quote;
			else if (!quote && (s[i] === "," || s[i] === ";")) from = i + 1;
		}
		return from;
	};
	const complete = (field) => {
		const name = "people-" + field.name, list = make("ul", {id: name, className: "people", hidden: true});
		list.setAttribute("role", "listbox");
		list.setAttribute("aria-label", "Suggestions");
		field.closest("label").after(list);
		for (const [key, value] of Object.entries({role: "combobox", "aria-autocomplete": "list", "aria-expanded": "false", "aria-controls": name})) field.setAttribute(key, value);
		let at = -1;
		const select = (n) => {
			at = n;
			[...list.children].forEach((li, i) => li.setAttribute("aria-selected", i === at));
			at < 0 ? field.removeAttribute("aria-activedescendant") : field.setAttribute("aria-activedescendant", list.children[at].id);
			list.children[at]?.scrollIntoView({block: "nearest"});
		};
		const close = () => {
			list.hidden = true;
			field.setAttribute("aria-expanded", "false");
			select(-1);
		};
		const choose = (text) => {
			const end = field.selectionStart, from = part(field.value, end), before = field.value.slice(0, from);
			const rest = field.value.slice(end).replace(/^[^,;]*[,;]?\s*/, "");
			field.value = before + (before ? " " : "") + text + ", " + rest;
			const caret = field.value.length - rest.length;
			field.setSelectionRange(caret, caret);
			field.scrollLeft = field.scrollWidth;
			close();
			changed();
		};
		const look = async () => {
			const list_ = await suggestions(), end = field.selectionStart;
			const typed = folded(field.value.slice(part(field.value, end), end)).replace(/^[\s"]+/, "");
			const have = folded(field.value), found = typed ? list_.filter((p) => p.key.includes(" " + typed) && !have.includes(folded(p.text))).slice(0, 8) : [];
			if (!found.length || document.activeElement !== field) return close();
			list.replaceChildren(...found.map((p, i) => {
				const li = make("li", {id: `${name}-${i}`, textContent: p.text});
				li.setAttribute("role", "option");
				li.addEventListener("mousedown", (e) => { // before the field loses the focus
					e.preventDefault();
					choose(p.text);
				});
				return li;
			}));
			const label = field.closest("label");
			list.style.top = label.offsetTop + label.offsetHeight + "px";
			list.hidden = false;
			field.setAttribute("aria-expanded", "true");
			select(/@.+\./.test(typed) ? -1 : 0); // who types a whole address means that one
		};
		field.addEventListener("focus", suggestions, {once: true});
		field.addEventListener("input", look);
		field.addEventListener("blur", close);
		field.addEventListener("keydown", (e) => {
			if (list.hidden || e.isComposing || e.ctrlKey || e.metaKey) return;
			const n = list.children.length;
			if (e.key === "ArrowDown") select((at + 1) % n);
			else if (e.key === "ArrowUp") select(at > 0 ? at - 1 : n - 1);
			else if (e.key === "Escape") close();
			else if ((e.key === "Enter" || e.key === "Tab") && at >= 0) choose(list.children[at].textContent);
			else return;
			e.preventDefault();
			e.stopPropagation();
		});
	};
	all("[data-people]").forEach(complete);
})();
