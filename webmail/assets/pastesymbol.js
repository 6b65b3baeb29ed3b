// Converts text in symbol fonts to Unicode. Word copies "5 μg" as "5 mg" with the m in the Symbol font,
// which the text part and most phones lack.
"use strict";
(() => {
	const pairs = (codes, symbols) => [...codes].map((code, i) => [code, symbols[i]]);
	const fonts = new Map([
		["symbol", new Map([
			...pairs("abcdefghijklmnopqrstuvwxyz", "αβχδεφγηιϕκλμνοπθρστυϖωξψζ"),
			...pairs("ABCDEFGHIJKLMNOPQRSTUVWXYZ", "ΑΒΧΔΕΦΓΗΙϑΚΛΜΝΟΠΘΡΣΤΥςΩΞΨΖ"),
			...pairs("\"$'@\\^¢£¤¥§¨©ª«¬\u00ad®¯²³´µ¶·¸¹º»¼", "∀∃∋≅∴⊥′≤⁄∞♣♦♥♠↔←↑→↓″≥×∝∂•÷≠≡≈…"),
			...pairs("¡½¾¿ÀÁÂÃæçèéêëìíîïóôõö÷øùúûüýþ", "ϒ⏐⎯↵ℵℑℜ℘⎛⎜⎝⎡⎢⎣⎧⎨⎩⎪⌠⎮⌡⎞⎟⎠⎤⎥⎦⎫⎬⎭"),
			...pairs("ÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖ×ØÙÚÛÜÝÞßàáâãäåñò", "⊗⊕∅∩∪⊃⊇⊄⊂⊆∈∉∠∇®©™∏√⋅¬∧∨⇔⇐⇑⇒⇓◊⟨®©™∑⟩∫"),
		])],
		["wingdings", new Map(pairs("JL(*ln§Øo¨xýþûüßàáâçèïðó", "☺☹☎✉●■▪➢☐☐☒☒☑✗✓←→↑↓←→⇦⇨⇔"))],
	]);

	// convert changes the text in a copy from pasteSource.
	const convert = (root) => {
		for (const nodes = document.createTreeWalker(root, NodeFilter.SHOW_TEXT); nodes.nextNode();) {
			const node = nodes.currentNode;
			const [family] = getComputedStyle(node.parentElement).fontFamily.split(",");
			const symbols = fonts.get(family.replaceAll('"', "").toLowerCase());
			if (!symbols) continue;
			const codes = node.data.replace(/[\uf020-\uf0ff]/g, (c) => String.fromCharCode(c.charCodeAt(0) - 0xf000)); // the same glyphs
			node.data = [...codes].map((code) => symbols.get(code) ?? code).join("");
		}
	};

	window.pasteSymbol = {convert};
})();
