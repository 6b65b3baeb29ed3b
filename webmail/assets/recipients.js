// Shows the addresses in To, Cc and Bcc as chips, and completes them. The form still posts each field as
// one comma-separated list.
"use strict";
(() => {
	const form = document.querySelector("form.letter, form.event-form");
	if (!form) return;
	const element = (tag, attributes, ...content) => {
		const e = document.createElement(tag);
		for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
		e.append(...content);
		return e;
	};
	const announcer = element("p", {class: "word", role: "status"});
	form.append(announcer);

	// split cuts a list as package addrlist does. The last item is the text after the last separator.
	const split = (text) => {
		const items = [""];
		let quoted = false, bracket = false, escaped = false, sawAt = false, comment = false;
		for (const c of text) {
			if (escaped) escaped = false;
			else if (quoted) escaped = c === "\\", quoted = c !== '"';
			else if (c === '"') quoted = true;
			else if (c === "<" || c === ">") bracket = c === "<";
			else if (c === "(" || c === ")") comment = c === "(";
			else if (c === "@") sawAt = true;
			const separates = /[,;\n]/.test(c) || sawAt && !comment && /[，、；]/.test(c) && /\.|[ -~]$/.test(items.at(-1).split("@").at(-1));
			if (separates && !quoted && !bracket) {
				items.push(c === "," ? "," : "");
				sawAt = comment = false;
			} else {
				items[items.length - 1] += c;
			}
		}
		// Join the parts of an unquoted name such as: Lee, Ann <ann@example.org>.
		for (let i = items.length - 1; i > 0; i--) {
			if (/^,[^@<]*[^@<\s]\s*</.test(items[i]) && /^[^@<]*[^@<,\s][^@<]*$/.test(items[i - 1])) items.splice(i - 1, 2, items[i - 1] + items[i]);
		}
		return items.map((s) => s.replace(/^,/, "").trim())
			.flatMap((s) => /^([^\s"<>(@]+@[^\s"<>(]+\s+)+[^\s"<>(@]+@[^\s"<>(]+$/.test(s) ? s.split(/\s+/) : [s]); // bare addresses may be separated by spaces
	};
	// parse returns the parts of one item, and what seems wrong with it. The server has the last word.
	const parse = (text) => {
		const [, name = "", address = text] = text.match(/^(.*)<([^<>]*)>$/s) ?? [];
		const domain = address.trim().match(/^(?:[^\s@"<>(),;:]+|"[^"]+")@([\p{L}\p{M}\p{N}_-]+(?:\.[\p{L}\p{M}\p{N}_-]+)*|\[[^\]]+\])(?:\s*\(.*\))?$/u)?.[1];
		const problem = !domain ? "invalid" : /[.[]/.test(domain) ? "" : "incomplete";
		return {text, address: address.trim(), name: name.trim().replace(/^"(.*)"$/s, "$1").replace(/\\(.)/g, "$1"), problem};
	};
	const keyOf = (text) => parse(text).address.toLowerCase();
	// fromClipboard also accepts cells from a spreadsheet, with or without a column of names.
	const fromClipboard = (text) => text.replace(/\r/g, "").replace(/(^|[\s<,;])mailto:/gi, "$1")
		.replace(/^([^@\n]+)\t([^\s@<]+@\S+)$/gm, (line, name, address) => `"${name.replace(/["\\]/g, "").replace(/\s+/g, " ").trim()}" <${address}>`).replace(/\t/g, "\n");

	// The suggestions are fetched once. If there are too many colleagues or contacts, the server also searches.
	const normalize = (s) => s.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();
	const lookups = new Map();
	let canSearch = false, searchesContacts = false, hasGroups = false;
	const lookUp = (query) => {
		if (!lookups.has(query)) lookups.set(query, fetch(mailboxURL("/people" + query)).then((r) => {
			canSearch ||= r.headers.has("Covey-Search");
			searchesContacts ||= r.headers.get("Covey-Search")?.includes("contacts");
			hasGroups ||= r.headers.has("Covey-Groups");
			return r.ok ? r.json() : Promise.reject();
		}).then((list) => list.map((text) => ({text, words: ` ${normalize(text)} ${normalize(text).replace(/[<>"@._-]+/g, " ")}`})), () => {
			lookups.delete(query);
			return [];
		}));
		return lookups.get(query);
	};

	const lookUpKnown = async () => {
		const people = await lookUp(""), groups = hasGroups ? await lookUp("?groups=1") : [];
		return [...groups.map(({text, words}) => ({text: tr("{name} (group)", {name: text}), words, group: text})), ...people];
	};

	// addSuggestions turns an input into a combobox. It offers the addresses for which isNew is true.
	const addSuggestions = (input, isNew, choose) => {
		const id = "people-" + input.name, list = element("ul", {id, class: "people", role: "listbox", "aria-label": tr("Suggestions"), hidden: ""});
		input.closest(".field").append(list);
		for (const [key, value] of Object.entries({role: "combobox", "aria-autocomplete": "list", "aria-expanded": "false", "aria-controls": id})) input.setAttribute(key, value);
		let at = -1, shown = [], searchTimer;
		const select = (n) => {
			at = n;
			[...list.children].forEach((li, i) => li.setAttribute("aria-selected", i === at));
			at < 0 ? input.removeAttribute("aria-activedescendant") : input.setAttribute("aria-activedescendant", list.children[at].id);
			list.children[at]?.scrollIntoView({block: "nearest"});
		};
		const close = () => {
			list.hidden = true;
			input.setAttribute("aria-expanded", "false");
			select(-1);
		};
		const show = (candidates) => {
			const typed = normalize(input.value).replace(/^[\s"]+/, ""), found = new Map();
			for (const p of typed ? candidates : []) {
				if (found.size < 8 && p.words.includes(" " + typed) && isNew(p.text) && !found.has(keyOf(p.text))) found.set(keyOf(p.text), p);
			}
			if (!found.size || document.activeElement !== input) return close();
			shown = [...found.values()];
			list.replaceChildren(...shown.map(({text}, i) => element("li", {id: `${id}-${i}`, role: "option"}, text)));
			list.hidden = false;
			input.setAttribute("aria-expanded", "true");
			select(/@.+\./.test(typed) ? -1 : 0); // do not override a complete address
		};
		input.addEventListener("input", async () => {
			const known = await lookUpKnown(), typed = input.value, prefix = typed.trim().split(/[\s@]/)[0].toLowerCase();
			show(known);
			clearTimeout(searchTimer);
			if (canSearch && prefix) searchTimer = setTimeout(async () => {
				const more = await lookUp("?" + new URLSearchParams(searchesContacts ? {q: prefix, contact: typed} : {q: prefix}));
				if (input.value === typed && at <= 0) show([...known, ...more]); // unless the user has moved on
			}, 120);
		});
		list.addEventListener("mousedown", (e) => { // fires before the input loses focus
			e.preventDefault();
			if (!e.target.matches("li")) return;
			choose(shown[[...list.children].indexOf(e.target)]);
			close();
		});
		input.addEventListener("focus", lookUpKnown, {once: true});
		input.addEventListener("blur", close);
		input.addEventListener("keydown", (e) => {
			if (list.hidden || composing(e) || e.ctrlKey || e.metaKey) return;
			const n = list.children.length, picks = e.key === "Enter" || e.key === "Tab" && !e.shiftKey;
			if (e.key === "ArrowDown") select((at + 1) % n);
			else if (e.key === "ArrowUp") select(at > 0 ? at - 1 : n - 1);
			else if (e.key === "Escape") close();
			else if (picks && at >= 0) choose(shown[at]), close();
			else return picks && close();
			e.preventDefault();
			e.stopImmediatePropagation();
		});
	};

	const newChip = (text) => {
		const {name, address, problem} = parse(text), full = name ? `${name} <${address}>` : address;
		const label = {
			invalid: tr("{recipient} (invalid address)", {recipient: full}),
			incomplete: tr("{recipient} (incomplete address)", {recipient: full}),
		}[problem] ?? full;
		return element("span", {class: ("chip " + problem).trim(), "data-text": text},
			element("button", {type: "button", tabindex: -1, title: label, "aria-label": label, dir: "auto"}, problem ? full : name || address),
			element("button", {type: "button", tabindex: -1, class: "remove", title: tr("Remove"), "aria-label": tr("Remove {name}", {name: full})}, "×"));
	};

	// addChips replaces a plain field with chips and an input for the address that is being typed.
	const addChips = (plain) => {
		const {name, id} = plain, count = plain.parentElement.querySelector("small"), hadFocus = document.activeElement === plain;
		const label = {to: tr("address field::To recipients"), cc: tr("address field::Cc recipients"), bcc: tr("address field::Bcc recipients")}[name] ?? plain.labels[0].textContent;
		const box = element("div", {class: "chips", role: "group", "aria-label": label});
		const initial = split(plain.value), input = plain.matches("input") ? plain : element("input", {id, name, autocomplete: "off", spellcheck: "false", inputmode: "email"});
		input.setAttribute("aria-describedby", count.id);
		plain.replaceWith(box);
		box.append(input);
		const chips = () => [...box.querySelectorAll(".chip")], texts = () => chips().map((c) => c.dataset.text);
		const isNew = (text) => !texts().map(keyOf).includes(keyOf(text));
		const value = () => [...box.children].flatMap((e) => e === input ? split(e.value).filter((s) => s && isNew(s)) : e.dataset.text)
			.map((s, i, list) => i === list.length - 1 ? s : s + (s.includes("@") ? "," : ";")).join(" "); // before a comma, a word would be read as part of the next name
		const showCount = () => {
			const n = chips().length, invalid = box.querySelectorAll(".invalid").length;
			count.textContent = [
				n > 1 && trn("{n} recipient", "{n} recipients", {n}),
				invalid && trn("recipients::{n} invalid", "{n} invalid", {n: invalid}),
			].filter(Boolean).join(", ");
		};
		const changed = (message) => {
			showCount();
			announcer.textContent = message;
			box.dispatchEvent(new Event("change", {bubbles: true}));
		};
		// insert adds chips in front of the input, and returns them. It skips duplicates.
		const insert = (items) => {
			const seen = new Set(texts().map(keyOf)), added = items.filter((s) => s && !seen.has(keyOf(s)) && seen.add(keyOf(s))).map(newChip);
			input.before(...added);
			return added;
		};
		// commit turns items into chips and leaves the rest in the input.
		const commit = (items, rest = "") => {
			const added = insert(items);
			input.value = rest;
			while (input.nextSibling) input.before(input.nextSibling); // the input was in the place of an edited chip
			if (added.length > 1) changed(trn("Added {n} address.", "Added {n} addresses.", {n: added.length}) + " " + count.textContent);
			else changed(added.length ? tr("Added {recipient}", {recipient: added[0].firstChild.title}) : "");
		};
		// Until its members arrive, a group is an invalid recipient, so the message cannot be sent without them.
		const commitGroup = async ({text, group}) => {
			commit([text]);
			const chip = input.previousSibling, members = await lookUp("?" + new URLSearchParams({group}));
			if (!members.length || !chip.isConnected) return;
			const added = insert(members.map((m) => m.text));
			chip.replaceWith(...added);
			changed(trn("Added {n} address.", "Added {n} addresses.", {n: added.length}));
		};
		const commitTyped = () => { if (input.value || input.nextSibling) commit(split(input.value)); };
		const edit = (chip) => {
			commitTyped();
			while (chip.nextSibling !== input) input.after(input.previousSibling);
			chip.remove();
			input.value = chip.dataset.text;
			input.focus();
			showCount();
		};
		const focus = (e) => (e?.firstChild ?? input).focus();
		const remove = (chip, next) => {
			focus(next);
			chip.remove();
			changed(tr("Removed {recipient}", {recipient: chip.firstChild.title}));
		};

		input.value = initial.at(-1).includes("@") ? "" : initial.pop(); // a name that was saved while it was being typed
		insert(initial);
		showCount();
		if (hadFocus) input.focus();
		form.addEventListener("formdata", (e) => e.formData.set(name, value()));
		addSuggestions(input, isNew, (choice) => choice.group ? commitGroup(choice) : commit([choice.text]));

		input.addEventListener("input", (e) => { // not keydown, which virtual keyboards do not report
			const composed = e.isComposing || /Composition/.test(e.inputType); // Safari may report only the type
			if (composed || input.selectionStart < input.value.length) return;
			const items = split(input.value);
			if (items.length > 1 && items.at(-2).includes("@")) commit(items.slice(0, -1), items.at(-1));
			else if (e.data === " " && !parse(items[0]).problem) commitTyped();
		});
		input.addEventListener("compositionend", (e) => { // an input method composes separators too
			const items = split(input.value);
			if (e.data && items.at(-1) === "" && items.at(-2)?.includes("@")) commit(items);
		});
		input.addEventListener("paste", (e) => {
			const text = e.clipboardData.getData("text/plain");
			if (!text.includes("@")) return;
			e.preventDefault();
			commit(split(input.value.slice(0, input.selectionStart) + fromClipboard(text) + input.value.slice(input.selectionEnd)));
		});
		input.addEventListener("blur", () => { if (document.activeElement !== input) commitTyped(); }); // not when the user switches windows
		input.addEventListener("keydown", (e) => {
			if (composing(e) || e.ctrlKey || e.metaKey || e.altKey) return;
			if (e.key === "Enter") commitTyped();
			else if ((e.key === "Backspace" || e.key === "ArrowLeft") && !input.selectionEnd && input.previousSibling) focus(input.previousSibling);
			else return;
			e.preventDefault();
		});
		box.addEventListener("keydown", (e) => {
			const chip = e.target.closest(".chip");
			if (!chip || composing(e) || e.ctrlKey || e.metaKey || e.altKey) return;
			if (e.key === "ArrowLeft") focus(chip.previousSibling ?? chip);
			else if (e.key === "ArrowRight") focus(chip.nextSibling);
			else if (e.key === "Home") focus(box.firstChild);
			else if (e.key === "End" || e.key === "Escape") focus();
			else if (e.key === "Backspace") e.repeat || remove(chip); // holding the key must not delete everyone
			else if (e.key === "Delete") remove(chip, chip.nextSibling);
			else if (e.key === "Enter" || e.key === "F2") edit(chip);
			else return e.key.length === 1 && e.key !== " " && focus(); // the character goes into the input
			e.preventDefault();
		});
		box.addEventListener("click", (e) => {
			const chip = e.target.closest(".chip");
			if (!chip) focus();
			else if (e.target.matches(".remove")) remove(chip);
			else if (e.detail !== 1 || chip.matches(".invalid, .incomplete")) edit(chip); // detail is 0 for a screen reader, and 2 for a double click
			else focus(chip);
		});
		box.addEventListener("copy", (e) => {
			const chip = document.activeElement.closest(".chip");
			if (!chip) return;
			e.preventDefault();
			e.clipboardData.setData("text/plain", chip.dataset.text);
		});
		// reply.js changes the recipients when the user switches between Reply and Reply all.
		input.addEventListener("setRecipients", (e) => {
			if (!e.detail.keep) for (const chip of chips()) chip.remove();
			commit(split(e.detail.list));
		});
	};
	form.querySelectorAll("[data-people]").forEach(addChips);
})();
