/* Above all addresses that a guest can map: see `LIMIT` in ../space.rs. */
ENTRY(_start)
PHDRS { text PT_LOAD FLAGS(5); data PT_LOAD FLAGS(6); stack PT_GNU_STACK FLAGS(6); }
SECTIONS {
    . = 0x700000000000;
    .text : { HIDDEN(stub_begin = .); *(.text*) *(.rodata*) HIDDEN(stub_text_end = .); } :text
    . = ALIGN(4096);
    .data : { *(.data*) *(.got*) } :data
    .bss : { *(.bss*) . = ALIGN(4096); HIDDEN(stub_end = .); } :data
    /DISCARD/ : { *(.note*) *(.eh_frame*) *(.comment) }
}
