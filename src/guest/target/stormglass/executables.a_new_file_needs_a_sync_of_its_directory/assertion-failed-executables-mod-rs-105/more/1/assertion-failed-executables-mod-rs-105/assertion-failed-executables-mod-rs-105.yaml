test: "executables::a_new_file_needs_a_sync_of_its_directory"
seed: 1
machine: {cpu: "Intel(R) Xeon(R) Processor @ 2.00GHz (50654)", images: ["f46ef1f04830971ef8d1a7c10db98206"]}
steps: []
